/**
 * The tasks that a thread knows or is to know, by number. There may be millions, so they are columns; what
 * else is known of each stands in columns of the mirror that has them.
 */
import { grownInt32 } from '../../../shared/kit/columns.ts';
import { IdColumn } from '../../kit/id-column.ts';
import type { TaskRow } from '../../store/view.ts';
import { Numbers } from './numbers.ts';

/** The number of a task that is not known. */
export const NOBODY = -1;

export class MirroredTasks {
  readonly #numbers: Numbers;
  readonly #ids = new IdColumn();
  #places = new Int32Array(0);
  /** By place in the store: the number of the task that stands there, one too high; or of one that did. */
  #numberAt = new Int32Array(0);
  #size = 0;

  /** @param first the lowest number */
  constructor(first = 0) {
    this.#numbers = new Numbers(first);
  }

  get size(): number {
    return this.#size;
  }

  /** @returns the number of a stored task, or `NOBODY` */
  numberOf({ id, place }: Pick<TaskRow, 'id' | 'place'>): number {
    const number = (this.#numberAt[place] ?? 0) - 1;
    return number !== NOBODY && this.#ids.is(number, id) ? number : NOBODY;
  }

  /** '' when nobody has the number. */
  idOf(number: number): string {
    return number === NOBODY ? '' : this.#ids.get(number);
  }

  /** Where the task stands in the store. */
  placeOf(number: number): number {
    return this.#places[number] ?? 0;
  }

  /** @returns the task's number from now on */
  enter({ id, place }: Pick<TaskRow, 'id' | 'place'>): number {
    const number = this.#numbers.take();
    this.#ids.set(number, id);
    this.#places = grownInt32(this.#places, number);
    this.#places[number] = place;
    this.#numberAt = grownInt32(this.#numberAt, place);
    this.#numberAt[place] = number + 1;
    this.#size++;
    return number;
  }

  /** The thread is to know the task no more; it learns of that in the given turn or before. */
  leave(number: number, turn: number): void {
    this.#ids.delete(number);
    this.#size--;
    this.#numbers.release(number, turn);
  }

  /** The thread has gone past a turn. */
  passed(turn: number): void {
    this.#numbers.passed(turn);
  }

  /** The numbers of all tasks. */
  *all(): Generator<number, void> {
    for (let number = 0; number < this.#numbers.size; number++) {
      if (!this.#ids.is(number, '')) yield number;
    }
  }
}
