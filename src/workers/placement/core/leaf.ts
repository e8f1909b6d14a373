/**
 * A leaf of the scheduler's decision tree (`pool.ts`): a group of nodes that the placement
 * preferences do not distinguish.
 *
 * A search proceeds by *level*: first the nodes without a task of the service, then those with one,
 * and so on. Placing a task moves a node to a later level. There are two ways to visit a level's
 * nodes, best first:
 *
 * - Iterate over the *ladder*, which has all the leaf's nodes sorted by load, and skip the nodes of
 *   other levels. This is faster if the level has most of the nodes, or if few nodes are needed.
 * - Build a list of the level's nodes, and sort it.
 *
 * By choosing between them, a search costs about one step per task, however many tasks and nodes
 * there are.
 */
import { grownFloat64, grownInt32, Int32List, valueAt } from '../../../shared/kit/columns.ts';
import type { Choice } from './choice.ts';
import { type Filing, Ladder, newCursor } from './ladder.ts';
import { nodeOfRank } from './order.ts';

/**
 * A vertex of the placement preferences' decision tree. `count` is the number of the service's
 * active tasks on the nodes under that vertex.
 */
export type Counted = { count: number; readonly parent: Counted | undefined };

const NOBODY = -1;

/**
 * A cost ratio: `countLevels` counts this many nodes in the time that an iteration by load needs to
 * skip one.
 */
const COUNTED_WHILE_PASSING = 8;

export class Leaf {
  readonly parent: Counted | undefined;
  /** This leaf's index in its `Pool`'s array of leaves. */
  readonly index: number;
  readonly ladder = new Ladder();
  /** The number of nodes in `ladder`. `Pool` keeps it up to date. */
  filed = 0;
  count = 0;
  /** The sort keys of the node that `peek` last returned: `grade` first, then `rank`. */
  grade = 0;
  rank = 0;
  readonly #filing: Filing;
  #choice: Choice | undefined;
  readonly #place = newCursor();
  /** The current level: the search is visiting the nodes with this many tasks of the service. */
  #level = 0;
  #isOnLadder = false;
  /**
   * How many nodes with the current replica count the iteration over `ladder` has yet to reach. It
   * is only an upper bound until `#isCounted` is set.
   */
  #unseen = 0;
  #isCounted = false;
  /** How many nodes with the current replica count were given a task. */
  #given = 0;
  /** How many nodes the iteration over `ladder` has skipped for having another replica count. */
  #passed = 0;
  /**
   * Whether nodes with higher replica counts are kept in `#lists`. If not, the search finds them by
   * iterating over `ladder` again.
   */
  #isListing = false;
  readonly #lists = new NodeLists();
  /**
   * The sorted list that the search is iterating over: its nodes, their ranks, its length and the
   * current index.
   */
  #nodes = new Int32Array(0);
  #ranks = new Float64Array(0);
  #listed = 0;
  #walked = 0;
  /** The nodes with many recent failures (tainted). They are tried last, fewest failures first. */
  readonly #tainted = new Int32List();
  #candidate = NOBODY;
  /**
   * The node that got the last task, until the next `peek` adds it to the list for its new replica
   * count.
   */
  #placed = NOBODY;

  constructor(filing: Filing, parent: Counted | undefined, index: number) {
    this.#filing = filing;
    this.parent = parent;
    this.index = index;
  }

  /**
   * Resets this leaf for a new search. `addMarked` then adds the nodes that have tasks of the
   * service.
   */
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
    // `Choice` counts nodes per replica count only across all leaves together. A leaf with a parent
    // has only some of those nodes, so it cannot use the counts and always builds lists.
    this.#isListing = this.parent !== undefined;
    this.#lists.clear();
    this.#listed = 0;
    this.#walked = 0;
    this.#tainted.clear();
    this.#candidate = NOBODY;
    this.#placed = NOBODY;
  }

  /**
   * Registers an eligible node that has a task of the service or a failure penalty.
   *
   * The search skips this call if the tree has a single leaf and no node has a penalty. Such a
   * search usually ends before it needs an exact `#unseen`.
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
    // Only a parent compares `grade` and `rank`, so the root need not set them.
    if (this.parent === undefined) return node;
    this.grade = choice.grade(node);
    this.rank = choice.rank(node);
    return node;
  }

  /** Call this after placing a task on the node that `peek` returned. */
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
      // A node at this service's replica limit may still fit other services, so do not report it as
      // full.
      if (choice.isAtLimit(node, profile)) continue;
      profile.wasted++;
      this.#filing.refuse(node, this);
    }
    return NOBODY;
  }

  /**
   * Records that the iteration over `ladder` skipped a node. After many skips, counts the nodes per
   * replica count, so that the iteration can stop at the last node that matters.
   */
  #pass(choice: Choice): void {
    this.#passed++;
    if (this.#passed * COUNTED_WHILE_PASSING > choice.markedCount) this.#count(choice);
  }

  /** Counts the nodes per replica count, once per search. That makes `#unseen` exact. */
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

  /** Advances to the next replica count that some node has. Returns false if there is none. */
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

  /**
   * Groups the eligible nodes that have tasks of the service into one list per replica count. The
   * search then reads these lists instead of iterating over all nodes by load.
   */
  #makeLists(choice: Choice): void {
    this.#isListing = true;
    const { marked, links } = choice;
    // `marked` has the newest node first, so iterating backwards gives mostly sorted lists.
    for (let i = choice.markedCount - 1; i >= 0; i--) {
      const node = valueAt(marked, i);
      if (choice.taint(node) > 0 || !this.#filing.isEligible(node)) continue;
      this.#lists.add(node, choice.replicas(node), links);
    }
  }

  /**
   * Takes the first list of nodes whose replica count is at least `from`, sorts it, and starts
   * iterating over it. Returns false if there is no such list.
   */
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

  /**
   * Advances to the nodes with the lowest remaining failure penalty. Returns false if no penalized
   * node is left.
   */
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

/**
 * One linked list of nodes per replica count, in insertion order. A node is on at most one list.
 */
class NodeLists {
  /** Two words per list: its first and last node number, each plus one, so that 0 means none. */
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

  /** The lowest replica count, at least `from`, whose list is not empty; or -1. */
  next(from: number): number {
    for (let replicas = from; replicas < this.#size; replicas++) {
      if (this.#ends[2 * replicas] !== 0) return replicas;
    }
    return NOBODY;
  }

  /**
   * Detaches the list for a replica count. @returns its first node, from which `links` leads to the
   * rest
   */
  take(replicas: number): number {
    const first = valueAt(this.#ends, 2 * replicas) - 1;
    this.#ends[2 * replicas] = 0;
    this.#ends[2 * replicas + 1] = 0;
    return first;
  }
}
