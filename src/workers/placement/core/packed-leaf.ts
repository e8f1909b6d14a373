/**
 * A leaf of a pool whose tasks keep together: one node is filled after the other. The node that gets a task only becomes
 * better by it, so it stays the first of a heap until it can take no more.
 */
import type { Choice } from './choice.ts';
import { type Filing, Ladder, newCursor } from './ladder.ts';
import type { Counted } from './leaf.ts';
import { packedRank } from './order.ts';
import { ALL_ROOMS } from './room.ts';

export class PackedLeaf {
  readonly parent: Counted | undefined;
  /** Which leaf of its pool it is. */
  readonly index: number;
  readonly ladder = new Ladder();
  /** How many nodes are in the ladder; its filer counts them. */
  filed = 0;
  count = 0;
  /** How good the node is that was last peeked: its failures, then the order of nodes. */
  grade = 0;
  rank = 0;
  readonly #filing: Filing;
  readonly #place = newCursor();
  #choice: Choice | undefined;
  /** The nodes that may still be given tasks, the best first; made when the first is wanted. */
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

  /** All nodes are looked at anyway. */
  addMarked(): void {}

  /** The best node that may be given a task, or -1. */
  peek(): number {
    const choice = this.#choice;
    if (choice === undefined) return -1;
    if (!this.#isMade) this.#make(choice);
    for (; this.#size > 0; this.#drop(choice)) {
      const node = this.#heap[0] ?? -1;
      if (choice.allows(node, choice.profile)) {
        this.grade = choice.taint(node);
        this.rank = packedRank(choice.nodes, node);
        return node;
      }
      // What is full of one service may have room for others.
      if (choice.replicas(node) >= choice.profile.replicasMax) continue;
      choice.profile.wasted++;
      this.#filing.refuse(node, this);
    }
    return -1;
  }

  /** Goes on after the node last peeked was given a task. */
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
    this.#heap[0] = this.#heap[--this.#size] ?? 0;
    this.#sink(0, choice);
  }

  #sink(from: number, choice: Choice): void {
    const heap = this.#heap;
    const moving = heap[from] ?? 0;
    let at = from;
    for (let child = 2 * at + 1; child < this.#size; child = 2 * at + 1) {
      const other = child + 1;
      if (other < this.#size && isBetter(choice, heap[other] ?? 0, heap[child] ?? 0)) child = other;
      const node = heap[child] ?? 0;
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
