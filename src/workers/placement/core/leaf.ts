/**
 * A leaf of a pool: the nodes that are equal in all preferences, in node order.
 *
 * A search proceeds by level: first the nodes without a task of the service, then those with one,
 * and so on. Placing a task moves a node to a later level. A level is walked *along the ladder*,
 * which has all nodes in order, skipping other levels; that suits a level with most nodes, or when
 * few are needed. Otherwise it is walked *along a list* of its nodes, sorted on demand. A search
 * thus costs about one step per task, regardless of the number of tasks and nodes.
 */
import { grownFloat64, grownInt32, Int32List, valueAt } from '../../../shared/kit/columns.ts';
import type { Choice } from './choice.ts';
import { type Filing, Ladder, newCursor } from './ladder.ts';
import { nodeOfRank } from './order.ts';

/** What a leaf and its forks count: active tasks of the service on the nodes below. */
export type Counted = { count: number; readonly parent: Counted | undefined };

const NOBODY = -1;

/** This many nodes can be counted in the time that a walk takes to skip one. */
const COUNTED_WHILE_PASSING = 8;

export class Leaf {
  readonly parent: Counted | undefined;
  /** The leaf's index in its pool. */
  readonly index: number;
  readonly ladder = new Ladder();
  /** The number of nodes in the ladder, maintained by `Filing`. */
  filed = 0;
  count = 0;
  /** The grade and rank of the last peeked node. */
  grade = 0;
  rank = 0;
  readonly #filing: Filing;
  #choice: Choice | undefined;
  readonly #place = newCursor();
  /** The replica count of the level being walked. */
  #level = 0;
  #isOnLadder = false;
  /** The level's nodes that the ladder walk has yet to reach; an upper bound until counted. */
  #unseen = 0;
  #isCounted = false;
  /** How many nodes of the level were given a task. */
  #given = 0;
  /** How many nodes of other levels the walk has skipped. */
  #passed = 0;
  /** Whether nodes of later levels are on the lists; else they are found along the ladder. */
  #isListing = false;
  readonly #lists = new NodeLists();
  /** The list being walked: its sorted nodes, their ranks, its length and the position. */
  #nodes = new Int32Array(0);
  #ranks = new Float64Array(0);
  #listed = 0;
  #walked = 0;
  /** Tainted nodes, which come after all others, fewest failures first. */
  readonly #tainted = new Int32List();
  #candidate = NOBODY;
  /** The node that got the last task, until it is put on its list. */
  #placed = NOBODY;

  constructor(filing: Filing, parent: Counted | undefined, index: number) {
    this.#filing = filing;
    this.parent = parent;
    this.index = index;
  }

  /** Starts a search here, with no marked node yet. */
  begin(choice: Choice): void {
    this.#choice = choice;
    this.count = 0;
    this.ladder.start(this.#place);
    this.#level = 0;
    this.#isOnLadder = true;
    this.#unseen = this.filed;
    this.#isCounted = this.parent !== undefined;
    this.#passed = 0;
    this.#given = 0;
    // Levels are counted per pool, so a leaf that is only part of one keeps its own lists.
    this.#isListing = this.parent !== undefined;
    this.#lists.clear();
    this.#listed = 0;
    this.#walked = 0;
    this.#tainted.clear();
    this.#candidate = NOBODY;
    this.#placed = NOBODY;
  }

  /**
   * Adds an eligible node that has a task of the service or is tainted. Without taints, this is
   * skipped for a pool's only leaf, whose walk usually ends before the count matters.
   */
  addMarked(node: number, choice: Choice): void {
    this.#unseen--;
    if (choice.taint(node) > 0) this.#tainted.push(node);
    else if (this.#isListing) this.#lists.add(node, choice.replicas(node), choice.links);
  }

  /** The best node that may be given a task, or -1. */
  peek(): number {
    if (this.#candidate !== NOBODY) return this.#candidate;
    const choice = this.#choice;
    if (choice === undefined) return NOBODY;
    if (this.#placed !== NOBODY && this.#isListing) {
      this.#lists.add(this.#placed, choice.replicas(this.#placed), choice.links);
    }
    this.#placed = NOBODY;
    let node = NOBODY;
    do {
      node = this.#isOnLadder ? this.#nextOnLadder(choice) : this.#nextOnList(choice);
    } while (node === NOBODY && this.#nextLevel(choice));
    this.#candidate = node;
    if (node === NOBODY) return node;
    // Only forks compare branches.
    if (this.parent === undefined) return node;
    this.grade = choice.grade(node);
    this.rank = choice.rank(node);
    return node;
  }

  /** Advances after the last peeked node was given a task. */
  advance(): void {
    this.#placed = this.#candidate;
    this.#candidate = NOBODY;
    this.count++;
    this.#given++;
  }

  #nextOnLadder(choice: Choice): number {
    const { profile } = choice;
    const level = this.#level;
    if (level >= profile.replicasMax) return NOBODY;
    while (this.#unseen > 0) {
      const node = this.ladder.next(this.#place, profile.rooms);
      if (node === NOBODY) return NOBODY;
      if (this.#filing.refile(node, this)) continue;
      if (choice.replicas(node) !== level || choice.taint(node) !== 0) {
        if (!this.#isCounted) this.#pass(choice);
        continue;
      }
      this.#unseen--;
      if (choice.allows(node, profile)) return node;
      // A node at one service's replica limit may have room for others.
      if (choice.isAtLimit(node, profile)) continue;
      profile.wasted++;
      this.#filing.refuse(node, this);
    }
    return NOBODY;
  }

  /** Called when the walk skips a node of another level. */
  #pass(choice: Choice): void {
    this.#passed++;
    if (this.#passed * COUNTED_WHILE_PASSING > choice.markedCount) this.#count(choice);
  }

  /** Finds out how many nodes of the first level there are. */
  #count(choice: Choice): void {
    if (this.#isCounted) return;
    this.#isCounted = true;
    const counted = choice.countLevels(this.#filing);
    if (!choice.hasTaint) this.#unseen -= counted;
  }

  #nextOnList(choice: Choice): number {
    const { profile } = choice;
    while (this.#walked < this.#listed) {
      const node = valueAt(this.#nodes, this.#walked++);
      if (choice.allows(node, profile)) return node;
    }
    return NOBODY;
  }

  /** Goes to the next level that has nodes; false if there is none. */
  #nextLevel(choice: Choice): boolean {
    if (!this.#isListing) {
      this.#count(choice);
      choice.countLevel(this.#level + 1, this.#given);
      this.#given = 0;
      const level = choice.nextLevel(this.#level + 1);
      if (level < 0) return this.#nextTainted(choice);
      if (choice.isDense) {
        this.#level = level;
        this.#unseen = choice.levelNodes;
        this.ladder.start(this.#place);
        return true;
      }
      this.#makeLists(choice);
    }
    return this.#nextList(choice, this.#level + 1) || this.#nextTainted(choice);
  }

  /** Switches to lists for the remaining levels. */
  #makeLists(choice: Choice): void {
    this.#isListing = true;
    const { marked, links } = choice;
    // The service's oldest node is last, so going backwards gives mostly sorted lists.
    for (let i = choice.markedCount - 1; i >= 0; i--) {
      const node = valueAt(marked, i);
      if (choice.taint(node) > 0 || !this.#filing.isEligible(node)) continue;
      this.#lists.add(node, choice.replicas(node), links);
    }
  }

  /** Sorts the next list that is not below a level; false if there is none. */
  #nextList(choice: Choice, from: number): boolean {
    const level = this.#lists.next(from);
    if (level < 0) return false;
    let length = 0;
    let isSorted = true;
    let before = -1;
    const { links } = choice;
    for (let node = this.#lists.take(level); node >= 0; node = valueAt(links, node)) {
      const rank = choice.rank(node);
      this.#grow(length);
      this.#ranks[length] = rank;
      this.#nodes[length++] = node;
      if (rank < before) isSorted = false;
      before = rank;
    }
    if (!isSorted) this.#sort(length);
    this.#level = level;
    this.#isOnLadder = false;
    this.#listed = length;
    this.#walked = 0;
    return true;
  }

  #sort(length: number): void {
    this.#ranks.subarray(0, length).sort();
    for (let i = 0; i < length; i++) this.#nodes[i] = nodeOfRank(valueAt(this.#ranks, i));
  }

  #grow(length: number): void {
    this.#ranks = grownFloat64(this.#ranks, length);
    this.#nodes = grownInt32(this.#nodes, length);
  }

  /** Goes to the tainted nodes with the fewest failures; false if no tainted node is left. */
  #nextTainted(choice: Choice): boolean {
    if (this.#tainted.length === 0) return false;
    const tainted = [...this.#tainted.copy()];
    const failures = tainted.reduce((least, node) => Math.min(least, choice.taint(node)), Infinity);
    this.#tainted.clear();
    this.#lists.clear();
    this.#isListing = true;
    for (const node of tainted) {
      if (choice.taint(node) > failures) this.#tainted.push(node);
      else this.#lists.add(node, choice.replicas(node), choice.links);
    }
    return this.#nextList(choice, 0);
  }
}

/** Lists of nodes by number of replicas, each in the order of adding; a node is on one at most. */
class NodeLists {
  /** The first and last node of each list, plus one; 0 for none. */
  #ends = new Int32Array(16);
  /** An exclusive upper bound on the replica counts with a list. */
  #size = 0;

  clear(): void {
    if (this.#size > 0) this.#ends.fill(0, 0, 2 * this.#size);
    this.#size = 0;
  }

  add(node: number, replicas: number, links: Int32Array): void {
    const at = 2 * replicas;
    if (at + 1 >= this.#ends.length) this.#ends = grownInt32(this.#ends, at + 1);
    const ends = this.#ends;
    const last = valueAt(ends, at + 1) - 1;
    if (last < 0) ends[at] = node + 1;
    else links[last] = node;
    ends[at + 1] = node + 1;
    links[node] = NOBODY;
    if (replicas >= this.#size) this.#size = replicas + 1;
  }

  /** The least number of replicas with a list that is not below `from`, or -1. */
  next(from: number): number {
    for (let replicas = from; replicas < this.#size; replicas++) {
      if (this.#ends[2 * replicas] !== 0) return replicas;
    }
    return NOBODY;
  }

  /** Empties a list. @returns its first node; the links lead to the others */
  take(replicas: number): number {
    const first = valueAt(this.#ends, 2 * replicas) - 1;
    this.#ends[2 * replicas] = 0;
    this.#ends[2 * replicas + 1] = 0;
    return first;
  }
}
