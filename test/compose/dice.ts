/** Seeded choices for the generator of Compose projects. */
import assert from 'node:assert/strict';
import { Random } from '../../src/shared/kit/random.ts';

export type Mapping = Record<string, unknown>;

export class Dice {
  readonly #random: Random;

  constructor(seed: number) {
    this.#random = new Random(BigInt(seed));
  }

  chance(probability: number): boolean {
    return this.#random.unit() < probability;
  }

  between(min: number, max: number): number {
    return min + this.#random.below(max - min + 1);
  }

  pick<T>(choices: readonly T[]): T {
    const choice = choices[this.#random.below(choices.length)];
    assert.ok(choice !== undefined);
    return choice;
  }

  /** Runs one of the functions. */
  oneOf<T>(...makers: readonly (() => T)[]): T {
    return this.pick(makers)();
  }

  times<T>(min: number, max: number, make: () => T): T[] {
    return Array.from({ length: this.between(min, max) }, make);
  }

  /** From one to `max` distinct choices, in random order. */
  some<T>(choices: readonly T[], max = 3): T[] {
    return [...new Set(this.times(1, max, () => this.pick(choices)))];
  }

  /** A mapping that has each key with this probability. */
  keys(probability: number, makers: Readonly<Record<string, () => unknown>>): Mapping {
    return Object.fromEntries(
      Object.entries(makers)
        .filter(() => this.chance(probability))
        .map(([key, make]) => [key, make()]),
    );
  }
}
