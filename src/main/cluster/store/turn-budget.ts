/** Limits how much all batches of a store together write in one turn. */
import type { Turns } from '../../base/kit/turns.ts';

/** Maximum items, or changes if an item makes several, because they also commit in one turn. */
const PER_TURN = 450;

export class TurnBudget {
  readonly #nextTurn: () => Promise<void>;
  readonly #turn: Turns['turn'];
  #left = PER_TURN;
  #hasTime: (() => boolean) | undefined;
  #renewal: Promise<void> | undefined;

  /** `nextTurn` resolves in a later turn of the event loop. */
  constructor(nextTurn: () => Promise<void>, turn: Turns['turn']) {
    this.#turn = turn;
    this.#nextTurn = nextTurn;
  }

  get isSpent(): boolean {
    return this.#left <= 0;
  }

  spend(amount: number): void {
    this.#hasTime ??= this.#turn();
    this.#left = this.#hasTime() ? this.#left - amount : 0;
    this.#renewal ??= this.#renew();
  }

  async #renew(): Promise<void> {
    await this.#nextTurn();
    this.#left = PER_TURN;
    this.#hasTime = undefined;
    this.#renewal = undefined;
  }

  /** Resolves in a turn with budget left. The first waiter has priority until it is done. */
  async more(): Promise<void> {
    while (this.isSpent) await this.#renewal;
  }
}
