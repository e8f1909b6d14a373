/**
 * The shapes (service versions) with waiting tasks, in arrival order. A scheduling pass takes
 * shapes from the front and puts back, in order, those that still wait. A dropped shape stays in
 * the array, and is recognized by its outdated ticket (a serial number).
 */
import { grownInt32, largest, type Int32List, valueAt } from '../../../shared/kit/columns.ts';

const NOBODY = -1;
const TICKETS_MAX = 0x7fffffff;

export class WaitingList {
  /** Two words per position: the shape, and the ticket that it got when it was added. */
  #places = new Int32Array(128);
  #from = 0;
  #to = 0;
  /** By shape: its current ticket, a serial number, if it is on the list; otherwise 0. */
  #tickets = new Int32Array(64);
  #lastTicket = 0;

  /** The number of positions in the list, including those of dropped shapes. */
  get length(): number {
    return this.#to - this.#from;
  }

  /** The shape at a position (0 is the first), or -1 if it was dropped. */
  at(place: number): number {
    const at = 2 * (this.#from + place);
    const shape = valueAt(this.#places, at);
    return this.#tickets[shape] === this.#places[at + 1] ? shape : NOBODY;
  }

  /** Adds shapes at the end, except those that are on the list. */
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
   * Replaces the first `taken` positions with `shapes`, which must be among them and not dropped.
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
