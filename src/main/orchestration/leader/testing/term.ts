/** One term of a leader that runs only the given controllers: for their tests and benchmarks. */
import type { Env } from '../../../../shared/kit/env.ts';
import { REAL_TURNS, type Turns } from '../../../base/kit/turns.ts';
import { type Log, silentLog } from '../../../log.ts';
import { TermStore } from '../../../cluster/store/term-store.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { LeaderClock } from '../clock.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import { LeaderLoop } from '../loop.ts';

export type TermParts = {
  readonly store: Store;
  readonly env: Env;
  readonly log?: Log;
  readonly turns?: Turns;
};

export class Term implements AsyncDisposable {
  /** What its controllers are made with. */
  readonly leading: Leading;
  readonly #store: TermStore;
  readonly #loop: LeaderLoop;

  constructor({ store: whole, env, log = silentLog, turns = REAL_TURNS }: TermParts) {
    const store = (this.#store = new TermStore(whole));
    const clock = new LeaderClock(env.nowMs);
    this.leading = { store, env: { ...env, nowMs: clock.nowMs }, log };
    this.#loop = new LeaderLoop({ store, clock, turns, log });
  }

  /** Resolves when their threads run. */
  start(...controllers: readonly Controller[]): Promise<void> {
    this.#loop.start(controllers);
    return this.#loop.open();
  }

  /** Ends in order, as a manager does that still leads. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#loop.close();
    this.#store.end();
  }
}
