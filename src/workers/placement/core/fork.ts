/**
 * An inner vertex of the scheduler's decision tree (`pool.ts`), where one placement preference
 * splits the nodes into branches. The next task goes to the best branch (`branchRank`) that can
 * take it. Of two equal branches, the one with the better node wins.
 *
 * During a search the branches form a binary heap. Only the top branch gets a task, so only its
 * position changes.
 */
import { valueAt } from '../../../shared/kit/columns.ts';
import type { Choice } from './choice.ts';
import type { Level } from './compiled-profile.ts';
import type { Leaf } from './leaf.ts';
import { branchRank } from './order.ts';
import type { PackedLeaf } from './packed-leaf.ts';

export type Branch = Leaf | PackedLeaf | Fork;

/**
 * The weight of the penalty for a node that could not start the slot's earlier tasks. It exceeds
 * every `branchRank`, so this penalty overrides the placement preferences.
 */
const AVOIDANCE_RANK = 2 ** 28;

export class Fork {
  readonly parent: Fork | undefined;
  readonly branches = new Map<string, Branch>();
  count = 0;
  /** The sort keys of the best node below this fork: `grade` first, then `rank`. */
  grade = 0;
  rank = 0;
  readonly #by: Level['by'];
  /**
   * Parallel arrays with one element per branch: the branch, its label value, its `branchRank`, and
   * its best node's grade and rank.
   */
  #open: Branch[] = [];
  #values: string[] = [];
  #places = new Int32Array(0);
  #grades = new Float64Array(0);
  #ranks = new Float64Array(0);
  /** A binary heap of the indices of the branches that can take a task. */
  #heap = new Int32Array(0);
  #size = 0;
  #choice: Choice | undefined;

  constructor(parent: Fork | undefined, by: Level['by']) {
    this.parent = parent;
    this.#by = by;
  }

  /** Starts a search in this branch and all below it. */
  begin(choice: Choice): void {
    this.#choice = choice;
    this.count = 0;
    this.#size = 0;
    for (const branch of this.branches.values()) branch.begin(choice);
  }

  /** Builds the heap of branches. Call it after the service's existing tasks were counted. */
  ready(): void {
    const branches = this.#sized();
    for (let index = 0; index < branches.length; index++) {
      const branch = branches[index];
      if (branch instanceof Fork) branch.ready();
      if (this.#check(index)) this.#heap[this.#size++] = index;
    }
    for (let at = (this.#size >> 1) - 1; at >= 0; at--) this.#siftDown(at);
  }

  /** The node for the next task, or -1. */
  peek(): number {
    const best = this.#size === 0 ? undefined : this.#open[valueAt(this.#heap, 0)];
    if (best === undefined) return -1;
    const node = best.peek();
    // The root has no siblings, so it needs no rank.
    if (this.parent === undefined) return node;
    this.grade = best.grade;
    this.rank = best.rank;
    return node;
  }

  /** Call this after placing a task on the node that `peek` returned. It reorders the branches. */
  advance(): void {
    const best = valueAt(this.#heap, 0);
    this.count++;
    this.#open[best]?.advance();
    if (!this.#check(best)) this.#heap[0] = valueAt(this.#heap, --this.#size);
    this.#siftDown(0);
  }

  /** Returns all branches, resizing the parallel arrays if needed. */
  #sized(): readonly Branch[] {
    if (this.#open.length !== this.branches.size) {
      this.#open = [...this.branches.values()];
      this.#values = [...this.branches.keys()];
      this.#places = new Int32Array(this.#open.length);
      this.#grades = new Float64Array(this.#open.length);
      this.#ranks = new Float64Array(this.#open.length);
      this.#heap = new Int32Array(this.#open.length);
    }
    return this.#open;
  }

  /** Stores a branch's current sort keys. Returns false if the branch can take no task. */
  #check(index: number): boolean {
    const branch = this.#open[index];
    const node = branch?.peek() ?? -1;
    if (branch === undefined || node < 0) return false;
    this.#places[index] =
      (this.#choice?.avoidance(node) ?? 0) * AVOIDANCE_RANK +
      branchRank(this.#by, this.#values[index] ?? '', branch.count);
    this.#grades[index] = branch.grade;
    this.#ranks[index] = branch.rank;
    return true;
  }

  #siftDown(from: number): void {
    const heap = this.#heap;
    const moving = valueAt(heap, from);
    let at = from;
    for (let child = 2 * at + 1; child < this.#size; child = 2 * at + 1) {
      const other = child + 1;
      if (other < this.#size && this.#isBefore(valueAt(heap, other), valueAt(heap, child)))
        child = other;
      const index = valueAt(heap, child);
      if (!this.#isBefore(index, moving)) break;
      heap[at] = index;
      at = child;
    }
    heap[at] = moving;
  }

  /** Whether a branch ranks before another. `#check` must have stored the sort keys of both. */
  #isBefore(index: number, other: number): boolean {
    const place = valueAt(this.#places, index) - valueAt(this.#places, other);
    if (place !== 0) return place < 0;
    const grade = valueAt(this.#grades, index) - valueAt(this.#grades, other);
    if (grade !== 0) return grade < 0;
    return valueAt(this.#ranks, index) < valueAt(this.#ranks, other);
  }
}
