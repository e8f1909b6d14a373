/** Turns that come by themselves; and time that passes, with all that is due in it, when the test says so. */
import { Agenda } from '../../../../shared/kit/agenda.ts';
import { type Cancel, REAL_TURNS, type Turns } from '../../../base/kit/turns.ts';

const NOTHING: Cancel = () => undefined;

export class HandTurns implements Turns {
  readonly #agenda = new Agenda();
  #nowMs = 0;
  #isPassing = false;

  readonly nowMs = (): number => this.#nowMs;
  readonly afterThis = REAL_TURNS.afterThis;
  readonly soon = (run: () => void): Cancel => this.after(0, run);
  readonly turn = () => (): boolean => true;

  readonly after = (delayMs: number, run: () => void): Cancel => {
    let byItself = NOTHING;
    const cancel = (): void => {
      this.#agenda.cancel(entry);
      byItself();
    };
    const once = (): void => {
      cancel();
      run();
    };
    const entry = this.#agenda.at(this.#nowMs + delayMs, once);
    if (this.#isPassing) return cancel;
    byItself = delayMs === 0 ? REAL_TURNS.soon(once) : REAL_TURNS.after(delayMs, once);
    return cancel;
  };

  readonly every = (periodMs: number, run: () => void): Cancel => {
    let cancel = this.after(periodMs, function again(this: void) {
      cancel = after(periodMs, again);
      run();
    });
    const { after } = this;
    return () => cancel();
  };

  /** Time passes in which nothing is done. */
  block(ms: number): void {
    this.#nowMs += ms;
  }

  pass(ms: number): void {
    const untilMs = this.#nowMs + ms;
    this.#isPassing = true;
    for (let dueMs = this.#agenda.nextDueMs(); dueMs !== undefined && dueMs <= untilMs;) {
      this.#nowMs = Math.max(this.#nowMs, dueMs);
      this.#agenda.runDue(this.#nowMs, 1);
      dueMs = this.#agenda.nextDueMs();
    }
    this.#isPassing = false;
    this.#nowMs = untilMs;
  }
}
