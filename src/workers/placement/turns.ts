/**
 * Feeds the main thread's messages to the scheduler, and sends its decisions back. Unlike
 * SwarmKit's scheduler it needs no debounce: a scheduling pass (*turn*) costs time in proportion to
 * the changes, and the messages that arrive during a pass form the next batch.
 */
import type { FromPlacement, ToPlacement } from '../../shared/lanes/placement.ts';
import { Placer, type Outcome } from './core/placer.ts';

export type Answers = { send(message: FromPlacement): boolean };

export class Turns {
  readonly #placer = new Placer();
  #wakeAtMs: number | undefined;

  /**
   * Applies the messages, and runs a scheduling pass if a batch is complete or a wake-up is due.
   *
   * @returns when to be called again even without messages; undefined for never
   */
  handle(messages: readonly ToPlacement[], answers: Answers, nowMs: number): number | undefined {
    let turn: number | undefined;
    for (const message of messages) {
      if (message.t === 'turn') turn = message.turn;
      else this.#placer.apply(message);
    }
    const isDue = this.#wakeAtMs !== undefined && nowMs >= this.#wakeAtMs;
    if (turn === undefined && !isDue) return this.#wakeAtMs;
    const outcome = this.#placer.turn(nowMs);
    answer(outcome, answers);
    if (turn !== undefined) answers.send({ t: 'turned', turn });
    this.#wakeAtMs = outcome.hasMore ? nowMs : outcome.wakeAtMs;
    return this.#wakeAtMs;
  }
}

function answer({ tasks, nodes, claims, explanations }: Outcome, answers: Answers): void {
  if (tasks.length > 0) answers.send({ t: 'placed', tasks, nodes, claims });
  if (explanations.length > 0) answers.send({ t: 'waiting', explanations });
}
