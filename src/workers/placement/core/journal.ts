/**
 * An ordered log of node changes, for invalidating caches. A node is logged when it gains free
 * resources or its attributes change. It is not logged when it only gets fuller, because a search
 * notices that when it visits the node.
 *
 * A *position* is the number of entries logged before a given point. Each reader remembers its
 * position, and must rescan all nodes if the entries there have been dropped.
 */
import { grownFloat64, grownInt32 } from '../../../shared/kit/columns.ts';

/**
 * The journal keeps `KEPT_PER_NODE` entries per node, and at least `KEPT_MIN`. Beyond that, it
 * drops the older half.
 */
const KEPT_MIN = 1_024;
const KEPT_PER_NODE = 2;

export class Journal {
  #entries = new Int32Array(64);
  #length = 0;
  /** Position of the first entry kept. */
  #base = 0;
  /** Position after each node's latest entry; 0 when it has none. */
  #latest = new Float64Array(64);
  /** The furthest position that any reader has read. */
  #readTo = 0;

  /** The position after the newest entry. */
  get head(): number {
    return this.#base + this.#length;
  }

  /** Returns the position after the newest entry, and records that a reader has read that far. */
  read(): number {
    this.#readTo = this.head;
    return this.#readTo;
  }

  /** Logs a change of the node. */
  touch(node: number): void {
    // Skip the node if it has an entry that no reader has read yet.
    if ((this.#latest[node] ?? 0) > this.#readTo) return;
    this.#latest = grownFloat64(this.#latest, node);
    if (this.#length > Math.max(KEPT_MIN, KEPT_PER_NODE * this.#latest.length)) this.#trim();
    this.#entries = grownInt32(this.#entries, this.#length);
    this.#entries[this.#length++] = node;
    this.#latest[node] = this.head;
  }

  /** Whether a change of the node was logged after the position. */
  touchedSince(position: number, node: number): boolean {
    return (this.#latest[node] ?? 0) > position;
  }

  /** Whether all entries since the position are still kept. */
  reachesBack(position: number): boolean {
    return position >= this.#base;
  }

  /** The number of entries that were logged after the position. */
  distance(position: number): number {
    return this.head - position;
  }

  /** The node logged at a position, or -1 if that node has a later entry. */
  nodeAt(position: number): number {
    const node = this.#entries[position - this.#base] ?? -1;
    return this.#latest[node] === position + 1 ? node : -1;
  }

  #trim(): void {
    const dropped = this.#length >>> 1;
    this.#entries.copyWithin(0, dropped, this.#length);
    this.#length -= dropped;
    this.#base += dropped;
  }
}
