/** The objects of one kind that are mirrored to a thread, by ID and by number. */
import { Numbers } from './numbers.ts';

export type Mirrored = { readonly id: string; readonly number: number };

export class MirroredObjects<O extends Mirrored> {
  readonly #numbers: Numbers;
  readonly #byId = new Map<string, O>();
  readonly #byNumber: (O | undefined)[] = [];

  /** @param first the lowest number */
  constructor(first = 0) {
    this.#numbers = new Numbers(first);
  }

  get size(): number {
    return this.#byId.size;
  }

  get(id: string): O | undefined {
    return this.#byId.get(id);
  }

  /** Undefined if the number is unused. */
  at(number: number): O | undefined {
    return this.#byNumber[number];
  }

  add(id: string, make: (known: Mirrored) => O): O {
    const object = make({ id, number: this.#numbers.take() });
    this.#byId.set(id, object);
    while (this.#byNumber.length <= object.number) this.#byNumber.push(undefined);
    this.#byNumber[object.number] = object;
    return object;
  }

  /** Removes the object. The thread learns of this no later than `turn`. */
  delete({ id, number }: Mirrored, turn: number): void {
    this.#byId.delete(id);
    this.#byNumber[number] = undefined;
    this.#numbers.release(number, turn);
  }

  /** Called when the thread has acknowledged a turn. */
  passed(turn: number): void {
    this.#numbers.passed(turn);
  }

  all(): Iterable<O> {
    return this.#byId.values();
  }
}
