/**
 * Allocates small, dense integers that identify objects to a thread. A released number is reused
 * only after the thread has acknowledged the turn in which it learned of the release, because until
 * then its messages may refer to the old object.
 */
export class Numbers {
  #next: number;
  readonly #free: number[] = [];
  readonly #resting: { readonly number: number; readonly turn: number }[] = [];
  #restingFrom = 0;

  /** @param first the lowest number */
  constructor(first = 0) {
    this.#next = first;
  }

  /** An exclusive upper bound on all numbers allocated so far. */
  get size(): number {
    return this.#next;
  }

  take(): number {
    return this.#free.pop() ?? this.#next++;
  }

  /** Releases a number. The thread learns of this no later than `turn`. */
  release(number: number, turn: number): void {
    this.#resting.push({ number, turn });
  }

  /** Frees the numbers released up to a turn that the thread has acknowledged. */
  passed(turn: number): void {
    for (; this.#restingFrom < this.#resting.length; this.#restingFrom++) {
      const first = this.#resting[this.#restingFrom];
      if (first === undefined || first.turn > turn) break;
      this.#free.push(first.number);
    }
    if (this.#restingFrom * 2 < this.#resting.length) return;
    this.#resting.splice(0, this.#restingFrom);
    this.#restingFrom = 0;
  }
}
