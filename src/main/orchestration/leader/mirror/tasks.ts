/**
 * The tasks that are mirrored to a thread, by number. There may be millions, so they are stored in
 * columns. Each mirror keeps its other per-task data in its own columns.
 */
import { grownInt32 } from '../../../../shared/kit/columns.ts';
import { IdColumn } from '../../../base/kit/id-column.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import type { Draft } from './drafts.ts';
import { Numbers } from './numbers.ts';

/** The number of an unknown task. */
export const NOBODY = -1;

export class MirroredTasks {
  readonly #numbers: Numbers;
  readonly #ids = new IdColumn();
  #places = new Int32Array(0);
  /** By place in the store: the number plus one of its task, or of an earlier task there. */
  #numberAt = new Int32Array(0);
  #size = 0;
  /** By ID. A draft has no place until its task is committed. */
  readonly #drafts = new Map<string, { readonly number: number; readonly draft: Draft }>();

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

  /** '' if the number is unused. */
  idOf(number: number): string {
    return number === NOBODY ? '' : this.#ids.get(number);
  }

  /** The task's place in the store. */
  placeOf(number: number): number {
    return this.#places[number] ?? 0;
  }

  /** @returns the task's new number */
  enter({ id, place }: Pick<TaskRow, 'id' | 'place'>): number {
    const number = this.#take(id);
    this.#setPlace(number, place);
    return number;
  }

  /** The number of drafts, which `size` includes. */
  get drafts(): number {
    return this.#drafts.size;
  }

  /** @returns the draft's new number */
  enterDraft(draft: Draft): number {
    const number = this.#take(draft.id);
    this.#drafts.set(draft.id, { number, draft });
    return number;
  }

  draftAt(number: number): Draft | undefined {
    return this.#drafts.size === 0 ? undefined : this.#drafts.get(this.idOf(number))?.draft;
  }

  /** @returns the number of a draft, or `NOBODY` */
  numberOfDraft(id: string): number {
    return this.#drafts.get(id)?.number ?? NOBODY;
  }

  /** Called for each task that is created. If it was a draft, it keeps the draft's number. */
  adopt(row: Pick<TaskRow, 'id' | 'place'>): void {
    const number = this.#drafts.size === 0 ? NOBODY : this.endDraft(row.id);
    if (number !== NOBODY) this.#setPlace(number, row.place);
  }

  /** @returns the draft's number, which stays in use until `leave`; or `NOBODY` */
  endDraft(id: string): number {
    const number = this.numberOfDraft(id);
    this.#drafts.delete(id);
    return number;
  }

  #take(id: string): number {
    const number = this.#numbers.take();
    this.#ids.set(number, id);
    this.#places = grownInt32(this.#places, number);
    this.#places[number] = 0;
    this.#size++;
    return number;
  }

  #setPlace(number: number, place: number): void {
    this.#places[number] = place;
    this.#numberAt = grownInt32(this.#numberAt, place);
    this.#numberAt[place] = number + 1;
  }

  /** Removes the task. The thread learns of this no later than `turn`. */
  leave(number: number, turn: number): void {
    this.#ids.delete(number);
    this.#size--;
    this.#numbers.release(number, turn);
  }

  /** Called when the thread has acknowledged a turn. */
  passed(turn: number): void {
    this.#numbers.passed(turn);
  }

  ids(): readonly string[] {
    return Array.from(this.all(), (number) => this.idOf(number));
  }

  /** The numbers of all tasks. */
  *all(): Generator<number, void> {
    for (let number = 0; number < this.#numbers.size; number++) {
      if (!this.#ids.is(number, '')) yield number;
    }
  }
}
