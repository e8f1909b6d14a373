/**
 * The *shapes* (service versions) that have waiting tasks, in arrival order. A scheduling pass
 * takes shapes from the front, and puts back, in order, those that still wait.
 *
 * Each added shape gets a serial number, its *ticket*. Dropping a shape only invalidates the
 * ticket, and leaves a stale entry in the array.
 */
import { grownInt32, largest, type Int32List, valueAt } from '../../../shared/kit/columns.ts';

const NOBODY = -1;
const TICKETS_MAX = 0x7fffffff;

export class WaitingList {
  /** Two words per position: a service version, and the serial number (ticket) of its addition. */
  #places = new Int32Array(128);
  #from = 0;
  #to = 0;
  /** For each service version on the list, the serial number of its valid entry; otherwise 0. */
  #tickets = new Int32Array(64);
  #lastTicket = 0;

  /** The number of entries in the list, including the stale ones that `drop` leaves behind. */
  get length(): number {
    return this.#to - this.#from;
  }

  /** The service version at a position (0 is the first), or -1 if it was dropped. */
  at(place: number): number {
    const at = 2 * (this.#from + place);
    const shape = valueAt(this.#places, at);
    return this.#tickets[shape] === this.#places[at + 1] ? shape : NOBODY;
  }

  /** Appends the service versions that are not on the list yet. */
  add(shapes: Int32Array): void {
    this.#tickets = grownInt32(this.#tickets, largest(shapes));
    if (2 * (this.#to + shapes.length) > this.#places.length) this.#makeRoom(shapes.length);
    const tickets = this.#tickets;
    for (let i = 0; i < shapes.length; i++) {
      const shape = shapes[i]!;
      if (tickets[shape] !== 0) continue;
      this.#lastTicket = (this.#lastTicket % TICKETS_MAX) + 1;
      tickets[shape] = this.#lastTicket;
      this.#put(this.#to++, shape);
    }
  }

  drop(shape: number): void {
    this.#tickets[shape] = 0;
  }

  /**
   * Removes the first `taken` entries, and puts `shapes` back at the front of the list.
   *
   * @param shapes those of the removed service versions that still wait; none may have been dropped
   */
  putBack(taken: number, shapes: Int32List): void {
    this.#from += taken - shapes.length;
    for (let i = 0; i < shapes.length; i++) this.#put(this.#from + i, shapes.at(i));
    if (this.#from < this.#to) return;
    this.#from = 0;
    this.#to = 0;
  }

  #put(place: number, shape: number): void {
    this.#places[2 * place] = shape;
    this.#places[2 * place + 1] = valueAt(this.#tickets, shape);
  }

  /** Makes room for `count` more positions: compacts if at least half are unused, then grows. */
  #makeRoom(count: number): void {
    if (this.#from >= this.#to >> 1) {
      this.#places.copyWithin(0, 2 * this.#from, 2 * this.#to);
      this.#to -= this.#from;
      this.#from = 0;
    }
    this.#places = grownInt32(this.#places, 2 * (this.#to + count) - 1);
  }
}
