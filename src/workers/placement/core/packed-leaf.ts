/**
 * A leaf of the scheduler's decision tree for the `pack` preference, which fills one node after
 * another. Its nodes form a heap. A new task only improves its node's rank, so that node stays on
 * top until it is full.
 */
import { valueAt } from '../../../shared/kit/columns.ts';
import type { Choice } from './choice.ts';
import { type Filing, Ladder, newCursor } from './ladder.ts';
import type { Counted } from './leaf.ts';
import { packedRank } from './order.ts';
import { ALL_ROOMS } from './room.ts';

export class PackedLeaf {
  readonly parent: Counted | undefined;
  /** This leaf's index in its `Pool`'s array of leaves. */
  readonly index: number;
  readonly ladder = new Ladder();
  /** The number of nodes in `ladder`. `Pool` keeps it up to date. */
  filed = 0;
  count = 0;
  /** The sort keys of the node that `peek` last returned: its failure penalty, then its rank. */
  grade = 0;
  rank = 0;
  readonly #filing: Filing;
  readonly #place = newCursor();
  #choice: Choice | undefined;
  /** A heap of the nodes that can still take tasks, built on the first `peek`. */
  #heap = new Int32Array(0);
  #size = 0;
  #isMade = false;

  constructor(filing: Filing, parent: Counted | undefined, index: number) {
    this.#filing = filing;
    this.parent = parent;
    this.index = index;
  }

  begin(choice: Choice): void {
    this.#choice = choice;
    this.count = 0;
    this.#isMade = false;
  }

  /** Does nothing. Unlike `Leaf`, this class examines all its nodes in every search. */
  addMarked(): void {}

  /** The best node that may be given a task, or -1. */
  peek(): number {
    const choice = this.#choice;
    if (choice === undefined) return -1;
    if (!this.#isMade) this.#make(choice);
    for (; this.#size > 0; this.#drop(choice)) {
      const node = valueAt(this.#heap, 0);
      if (choice.allows(node, choice.profile)) {
        this.grade = choice.taint(node);
        this.rank = packedRank(choice.nodes, node);
        return node;
      }
      // A node at this service's replica limit may still fit other services, so do not report it as
      // full.
      if (choice.isAtLimit(node, choice.profile)) continue;
      choice.profile.wasted++;
      this.#filing.refuse(node, this);
    }
    return -1;
  }

  /** Counts a task that was placed on the node that `peek` returned. */
  advance(): void {
    this.count++;
  }

  #make(choice: Choice): void {
    this.#isMade = true;
    this.#size = 0;
    if (this.#heap.length < this.filed) this.#heap = new Int32Array(this.filed * 2);
    this.ladder.start(this.#place);
    for (;;) {
      const node = this.ladder.next(this.#place, ALL_ROOMS);
      if (node < 0) break;
      this.#heap[this.#size++] = node;
    }
    for (let at = (this.#size >> 1) - 1; at >= 0; at--) this.#sink(at, choice);
  }

  #drop(choice: Choice): void {
    this.#heap[0] = valueAt(this.#heap, --this.#size);
    this.#sink(0, choice);
  }

  #sink(from: number, choice: Choice): void {
    const heap = this.#heap;
    const moving = valueAt(heap, from);
    let at = from;
    for (let child = 2 * at + 1; child < this.#size; child = 2 * at + 1) {
      const other = child + 1;
      if (other < this.#size && isBetter(choice, valueAt(heap, other), valueAt(heap, child)))
        child = other;
      const node = valueAt(heap, child);
      if (!isBetter(choice, node, moving)) break;
      heap[at] = node;
      at = child;
    }
    heap[at] = moving;
  }
}

function isBetter(choice: Choice, node: number, other: number): boolean {
  const failures = choice.taint(node) - choice.taint(other);
  if (failures !== 0) return failures < 0;
  return packedRank(choice.nodes, node) < packedRank(choice.nodes, other);
}
