/**
 * The state of one search for nodes for a service's tasks. It ranks nodes (`order.ts`) and checks
 * whether they can take another task. For that it holds the service's task count on each node, and
 * each node's *taint*: a penalty for recent task failures there.
 */
import { grownInt32, valueAt } from '../../../shared/kit/columns.ts';
import type { CompiledProfile } from './compiled-profile.ts';
import { hasLeft } from '../../../shared/model/placement/filters.ts';
import type { Filing } from './ladder.ts';
import type { NodeTable } from './node-table.ts';
import { evenRank } from './order.ts';
import type { Tally } from './tally.ts';

/**
 * The cost of visiting a node while iterating over all nodes by load (`Ladder`), relative to the
 * cost of adding it to a sorted list.
 */
const PASSING_COST = 3;

/** An exclusive upper bound on replica counts. */
const REPLICAS_MAX = 2 ** 31;

/**
 * A node's taint (failure penalty) packs two numbers: the count of recent failures in the low bits,
 * and the penalty from `avoid` in the bits above.
 */
const FAILURE_BITS = 8;

export class Choice {
  readonly nodes: NodeTable;
  readonly #tally: Tally;
  readonly #leaving: Tally;
  #service = -1;
  #profile: CompiledProfile | undefined;
  /** How many nodes the per-node arrays below can hold. */
  #room = 0;
  /**
   * Two words per node: the number of the service's active tasks on it (0 outside a search), and
   * the index of the `Tally` entry that stores this number.
   */
  #counted = new Int32Array(0);
  /** Each node's taint (its penalty for recent failures) during a search; otherwise 0. */
  #taint = new Int32Array(0);
  #links = new Int32Array(0);
  /**
   * A histogram, indexed by replica count (a *level*): how many eligible nodes without a failure
   * penalty have that many tasks of the service, or had earlier in this search.
   */
  #levels = new Int32Array(16);
  /** An exclusive upper bound on the indices of `#levels` that are in use. */
  #levelsEnd = 0;
  /** How many nodes have the replica count that `nextLevel` last returned. */
  #levelNodes = 0;
  /** Estimates of how many nodes are eligible, and how many tasks are left to place. */
  #eligible = 0;
  #left = 0;
  /** The *marked* nodes: those with a task of the service or a failure penalty. No duplicates. */
  #marked = new Int32Array(0);
  #markedCount = 0;
  /** How many of the marked nodes had tasks of the service when the search began. */
  #before = 0;
  #hasTaint = false;

  constructor(nodes: NodeTable, tally: Tally, leaving: Tally) {
    this.nodes = nodes;
    this.#tally = tally;
    this.#leaving = leaving;
  }

  get service(): number {
    return this.#service;
  }

  get profile(): CompiledProfile {
    if (this.#profile === undefined) throw new Error('no search is in progress');
    return this.#profile;
  }

  /**
   * Each node's successor in a linked list of nodes. All leaves of the search share this array for
   * their lists.
   */
  get links(): Int32Array {
    return this.#links;
  }

  /**
   * Starts a search for a service's tasks.
   *
   * @param of how many nodes are eligible, and how many tasks are to be placed
   */
  begin(
    service: number,
    profile: CompiledProfile,
    of: { readonly eligible: number; readonly tasks: number },
  ): void {
    this.#service = service;
    this.#profile = profile;
    this.#eligible = of.eligible;
    this.#left = of.tasks;
    const { size } = this.nodes;
    if (size > this.#room) this.#grow(size);
    this.#before = this.#tally.nodes(service);
    this.#markedCount = this.#before;
    this.#tally.list(service, this.#marked, this.#counted);
  }

  /** Continues the current search for more tasks. */
  goOn(tasks: number): void {
    this.#left = tasks;
  }

  end(): void {
    const marked = this.#marked;
    const count = this.#markedCount;
    const counted = this.#counted;
    for (let i = 0; i < count; i++) counted[2 * marked[i]!] = 0;
    if (this.#hasTaint) for (let i = 0; i < count; i++) this.#taint[valueAt(marked, i)] = 0;
    this.#hasTaint = false;
    this.#markedCount = 0;
    this.#levels.fill(0, 0, this.#levelsEnd);
    this.#levelsEnd = 0;
    this.#profile = undefined;
  }

  /** The nodes that have a failure penalty or a task of the service, even one just placed. */
  get marked(): Int32Array {
    return this.#marked;
  }

  /** How many entries of `marked` are in use. */
  get markedCount(): number {
    return this.#markedCount;
  }

  get hasTaint(): boolean {
    return this.#hasTaint;
  }

  setTaint(node: number, failures: number): void {
    if (this.replicas(node) === 0) this.#marked[this.#markedCount++] = node;
    this.#taint[node] = failures;
    this.#hasTaint = true;
  }

  /**
   * Penalizes a node that could not start an earlier task of the same slot: it ranks after all
   * nodes with a lower `avoidance`. Call this after `setTaint`, once per node.
   */
  avoid(node: number, avoidance: number): void {
    if (this.taint(node) === 0) this.setTaint(node, avoidance << FAILURE_BITS);
    else this.#taint[node]! += avoidance << FAILURE_BITS;
  }

  avoidance(node: number): number {
    return this.taint(node) >> FAILURE_BITS;
  }

  /**
   * Counts one more task of the service on the node.
   * @returns the index of the `Tally` entry that holds the count
   */
  gain(node: number): number {
    const counted = this.#counted;
    const replicas = counted[2 * node]!;
    let entry = counted[2 * node + 1]!;
    this.#left--;
    if (replicas === 0) {
      if (this.taint(node) === 0) this.#marked[this.#markedCount++] = node;
      entry = this.#tally.insert(this.#service, node);
      counted[2 * node + 1] = entry;
    } else {
      this.#tally.add(entry, 1);
    }
    counted[2 * node] = replicas + 1;
    return entry;
  }

  replicas(node: number): number {
    return this.#counted[2 * node] ?? 0;
  }

  taint(node: number): number {
    return this.#hasTaint ? (this.#taint[node] ?? 0) : 0;
  }

  /**
   * Builds the histogram `#levels` from the replica counts at the start of the search. Call it
   * once, before the search chooses a node that has replicas or a failure penalty.
   *
   * @returns how many eligible nodes have replicas and no failure penalty
   */
  countLevels(filing: Pick<Filing, 'isEligible'>): number {
    const marked = this.#marked;
    let counted = 0;
    // Most nodes have the same replica count, so update the histogram once per run of equal counts.
    let level = 0;
    let inRow = 0;
    for (let i = 0; i < this.#before; i++) {
      const node = marked[i]!;
      if (!filing.isEligible(node) || this.taint(node) !== 0) continue;
      counted++;
      const replicas = this.replicas(node);
      if (replicas !== level) {
        this.countLevel(level, inRow);
        level = replicas;
        inRow = 0;
      }
      inRow++;
    }
    this.countLevel(level, inRow);
    return counted;
  }

  /**
   * Records that `nodes` more nodes have this replica count. The entry for their previous count is
   * not decremented, because the search does not read it again.
   */
  countLevel(replicas: number, nodes: number): void {
    if (replicas >= this.#levelsEnd) {
      this.#levelsEnd = replicas + 1;
      this.#levels = grownInt32(this.#levels, replicas);
    }
    this.#levels[replicas]! += nodes;
  }

  /**
   * Returns the lowest replica count, at least `from`, among the eligible nodes without a failure
   * penalty; -1 if there is none. Call `countLevels` first, and `countLevel` for the nodes chosen
   * since then.
   */
  nextLevel(from: number): number {
    for (let replicas = from; replicas < this.#levelsEnd; replicas++) {
      this.#levelNodes = valueAt(this.#levels, replicas);
      if (this.#levelNodes > 0) return replicas;
    }
    return -1;
  }

  /** How many nodes have the replica count that `nextLevel` last returned. */
  get levelNodes(): number {
    return this.#levelNodes;
  }

  /**
   * Whether so many nodes have the replica count from `nextLevel` that iterating over all nodes by
   * load is cheaper than building a list of these nodes. The iteration costs one step per visited
   * node until all tasks are placed. A list costs one step per node on it.
   */
  get isDense(): boolean {
    const nodes = this.#levelNodes;
    const wanted = Math.min(this.#left, nodes);
    return wanted * this.#eligible * PASSING_COST < nodes * nodes;
  }

  /** Whether an eligible node is below the replica limit and has the resources for another task. */
  allows(node: number, profile: CompiledProfile): boolean {
    return !this.isAtLimit(node, profile) && hasLeft(this.nodes, node, profile);
  }

  /**
   * Whether the node has reached the service's max replicas per node, counting tasks that are being
   * replaced.
   */
  isAtLimit(node: number, { replicasMax }: CompiledProfile): boolean {
    if (replicasMax === Infinity) return false;
    return this.replicas(node) + this.#leaving.get(this.#service, node) >= replicasMax;
  }

  /**
   * The primary sort key of a node: its failure penalty, then its replica count. Lower is better.
   */
  grade(node: number): number {
    return this.taint(node) * REPLICAS_MAX + this.replicas(node);
  }

  /** The secondary sort key, for nodes of equal `grade`. Lower is better. */
  rank(node: number): number {
    return evenRank(this.nodes, node);
  }

  #grow(size: number): void {
    this.#room = size + (size >> 2);
    this.#counted = grownInt32(this.#counted, 2 * this.#room - 1);
    this.#taint = grownInt32(this.#taint, this.#room - 1);
    this.#links = grownInt32(this.#links, this.#room - 1);
    this.#marked = grownInt32(this.#marked, this.#room - 1);
  }
}
