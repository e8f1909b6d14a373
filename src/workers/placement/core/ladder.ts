/**
 * A *ladder* keeps nodes sorted by load. It has one *rung* for each number of active tasks. A rung
 * groups its nodes by *room*: a bucket of free resources (see `room.ts`).
 *
 * Iterating over a ladder (a *walk*) yields the nodes with the fewest tasks first, then those with
 * the most free resources, then the lowest node number. That is the order in which a service
 * without tasks prefers them.
 */
import { NumberSet, type SparePages } from './number-set.ts';
import { highestRoom, type RoomMask, ROOMS } from './room.ts';

/**
 * The position of an iteration over nodes sorted by load.
 *
 * - `rung`: the task count of the nodes being visited.
 * - `room`: their free-resource bucket.
 * - `from`: the lowest node number in that bucket that has not been visited.
 * - `set`: a cached reference to that bucket's nodes. Undefined or empty until one is visited.
 */
export type Cursor = { rung: number; room: number; from: number; set: NumberSet | undefined };

/** A set of nodes sorted by load (`ladder`), and its size (`filed`). */
export type Filed = { readonly ladder: Ladder; filed: number };

/** The callbacks with which a search reads and updates the cache of eligible nodes (`Pool`). */
export type Filing = {
  /** Whether the node may be chosen. Only such nodes are kept in a `Ladder`. */
  readonly isEligible: (node: number) => boolean;
  /** Called when a node has too few free resources for the tasks of the search. */
  readonly refuse: (node: number, leaf: Filed) => void;
  /** Re-sorts a node if its task count or free resources changed. Returns whether it moved. */
  readonly refile: (node: number, leaf: Filed) => boolean;
};

/** Creates a cursor for an iteration that has not started. */
export function newCursor(): Cursor {
  return { rung: 0, room: 0, from: 0, set: undefined };
}

class Rung {
  /** A 64-bit mask, in two words, of the free-resource buckets that contain a node. */
  low = 0;
  high = 0;
  readonly rooms: (NumberSet | undefined)[] = [];

  mark(room: number, present: boolean): void {
    const bit = 1 << (room & 31);
    if (room < 32) this.low = present ? this.low | bit : this.low & ~bit;
    else this.high = present ? this.high | bit : this.high & ~bit;
  }
}

export class Ladder {
  readonly #rungs: (Rung | undefined)[] = [];
  readonly #spare: SparePages = [];
  /** No node here has fewer tasks than this, so iteration starts at this task count. */
  #lowest = 0;

  file(node: number, tasks: number, room: number): void {
    const rung = this.#rungs[tasks] ?? this.#newRung(tasks);
    const set = rung.rooms[room] ?? (rung.rooms[room] = new NumberSet(this.#spare));
    if (set.size === 0) rung.mark(room, true);
    set.add(node);
  }

  #newRung(tasks: number): Rung {
    while (this.#rungs.length <= tasks) this.#rungs.push(undefined);
    if (tasks < this.#lowest) this.#lowest = tasks;
    return (this.#rungs[tasks] = new Rung());
  }

  unfile(node: number, tasks: number, room: number): void {
    const rung = this.#rungs[tasks];
    const set = rung?.rooms[room];
    if (rung === undefined || set === undefined) return;
    set.delete(node);
    if (set.size > 0) return;
    rung.mark(room, false);
    if (rung.low === 0 && rung.high === 0) this.#rungs[tasks] = undefined;
  }

  /** Moves the cursor to the start, before the least loaded node. */
  start(place: Cursor): void {
    while (this.#lowest < this.#rungs.length && this.#rungs[this.#lowest] === undefined) {
      this.#lowest++;
    }
    toRung(place, this.#lowest);
  }

  /**
   * Returns the next node whose free-resource bucket is in the set `within`, or -1 at the end. Pass
   * the same `within` for the whole iteration. Between calls, nodes may be removed anywhere, and
   * inserted at positions that the cursor has not reached.
   */
  next(place: Cursor, within: RoomMask): number {
    // The next node is usually in the same set as the previous one.
    const node = place.set?.next(place.from) ?? -1;
    if (node < 0) return this.#nextElsewhere(place, within);
    place.from = node + 1;
    return node;
  }

  #nextElsewhere(place: Cursor, within: RoomMask): number {
    for (; place.rung < this.#rungs.length; toRung(place, place.rung + 1)) {
      const rung = this.#rungs[place.rung];
      if (rung === undefined) continue;
      const node = nextInRung(rung, place, within);
      if (node >= 0) return node;
    }
    return -1;
  }
}

function toRung(place: Cursor, rung: number): void {
  place.rung = rung;
  place.room = ROOMS - 1;
  place.from = 0;
  place.set = undefined;
}

function nextInRung(rung: Rung, place: Cursor, within: RoomMask): number {
  for (;;) {
    const room = highestRoom(rung.low & within.low, rung.high & within.high, place.room);
    if (room < 0) return -1;
    if (room !== place.room) {
      place.room = room;
      place.from = 0;
    }
    const set = rung.rooms[room];
    const node = set?.next(place.from) ?? -1;
    if (node >= 0) {
      place.from = node + 1;
      place.set = set;
      return node;
    }
    place.room = room - 1;
    place.from = 0;
  }
}
