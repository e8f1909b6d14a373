/**
 * Finds the best node for each waiting task of a service, one task at a time (PL12). SwarmKit
 * instead fills each node up to the task count of the next and then continues round robin, which
 * cannot even out three or more unbalanced nodes.
 */
import type { GenericClaim } from '../../../shared/model/placement/profile.ts';
import type { CompiledProfile } from './compiled-profile.ts';
import { Choice } from './choice.ts';
import type { FailureLog } from './failure-log.ts';
import { firstRefusal, hasLeft, PASSES } from '../../../shared/model/placement/filters.ts';
import { Fork, type Branch } from './fork.ts';
import { newCursor } from './ladder.ts';
import type { NodeTable } from './node-table.ts';
import { Picks } from './picks.ts';
import type { Pool } from './pool.ts';
import type { Pools } from './pools.ts';
import type { Shapes } from './shapes.ts';
import type { Tally } from './tally.ts';

export class Search {
  readonly #nodes: NodeTable;
  readonly #pools: Pools;
  readonly #shapes: Shapes;
  readonly #tally: Tally;
  readonly #leaving: Tally;
  readonly #failures: FailureLog;
  readonly #choice: Choice;
  readonly #picks = new Picks();
  /**
   * The eligible nodes of the last search; undefined once that search cannot be resumed. `#version`
   * is the node table's version after that search.
   */
  #pool: Pool | undefined;
  #version = -1;
  /**
   * What the last `runLone` used, so that the next call can resume its iteration: the placement
   * requirements, the eligible nodes, and the node table's version afterwards.
   */
  #loneProfile: CompiledProfile | undefined;
  #loneIn: Pool | undefined;
  #loneVersion = -1;
  readonly #lonePlace = newCursor();
  #loneEntry = -1;
  #loneClaims: readonly GenericClaim[] = [];

  constructor(state: {
    readonly nodes: NodeTable;
    readonly pools: Pools;
    readonly shapes: Shapes;
    readonly tally: Tally;
    readonly leaving: Tally;
    readonly failures: FailureLog;
  }) {
    this.#nodes = state.nodes;
    this.#pools = state.pools;
    this.#shapes = state.shapes;
    this.#tally = state.tally;
    this.#leaving = state.leaving;
    this.#failures = state.failures;
    this.#choice = new Choice(state.nodes, state.tally, state.leaving);
  }

  /**
   * Picks nodes for up to `limit` tasks of a service version; fewer if no node can take another.
   */
  run(shape: number, nowMs: number, limit: number, avoided?: Int32Array): Picks {
    const picks = this.#picks;
    const nodes = this.#nodes;
    const profile = this.#shapes.profile(shape);
    const choice = this.#choice;
    if (avoided !== undefined) this.#end();
    let { root } = this.#goOn(shape, limit) ?? this.#begin(shape, { nowMs, tasks: limit, avoided });
    picks.clear();
    while (picks.length < limit) {
      const node = root.peek();
      if (node < 0) break;
      // This search has just placed a task on another node of the same host, which took these host
      // ports. Restart the search without this node.
      if (!nodes.portsFree(node, profile.hostPorts)) {
        ({ root } = this.#begin(shape, { nowMs, tasks: limit - picks.length, avoided }));
        continue;
      }
      picks.add(node, choice.gain(node));
      const claims = nodes.place(node, profile);
      if (claims.length > 0) picks.claims.push(claims);
      root.advance();
    }
    this.#version = nodes.version;
    return picks;
  }

  /**
   * Whether the fast path `runLone` applies: the service has no placed task, no recorded failure,
   * and no `pack` or affinity preference.
   */
  isLone(shape: number): boolean {
    const service = this.#shapes.service(shape);
    const isAlone = this.#tally.first(service) < 0 && this.#leaving.first(service) < 0;
    return isAlone && !this.#failures.knows(shape) && this.#shapes.profile(shape).isEven;
  }

  /**
   * The fast path for a service's first task (see `isLone`). Spread preferences make no difference
   * yet, so it picks the least loaded node that fits.
   *
   * The next call with the same placement requirements resumes the iteration over the nodes. That
   * is safe: a node that got a task now ranks later, and a node that did not fit still does not.
   *
   * @returns the node (see also `loneEntry` and `loneClaims`), or -1 if none fits
   */
  runLone(shape: number): number {
    const nodes = this.#nodes;
    const profile = this.#shapes.profile(shape);
    const pool = this.#lonePool(profile);
    const leaf = pool.onlyLeaf;
    this.#end();
    let node = leaf.ladder.next(this.#lonePlace, profile.rooms);
    for (; node >= 0; node = leaf.ladder.next(this.#lonePlace, profile.rooms)) {
      if (pool.refile(node, leaf)) continue;
      if (hasLeft(nodes, node, profile)) break;
      profile.wasted++;
      pool.refuse(node, leaf);
    }
    if (node >= 0) {
      this.#loneEntry = this.#tally.insert(this.#shapes.service(shape), node);
      this.#loneClaims = nodes.place(node, profile);
      pool.refile(node, leaf);
    }
    this.#loneVersion = nodes.version;
    return node;
  }

  /** The index of the `Tally` entry that counts the task last placed by `runLone`. */
  get loneEntry(): number {
    return this.#loneEntry;
  }

  /** The generic resources claimed for the task that `runLone` last placed. */
  get loneClaims(): readonly GenericClaim[] {
    return this.#loneClaims;
  }

  /**
   * Whether a task of this service version, which fitted no node earlier, may fit now. Only the
   * nodes that have changed since then are checked.
   */
  mayFit(shape: number): boolean {
    const { journal } = this.#nodes;
    const exhaustedAt = this.#shapes.exhaustedAt(shape);
    if (!journal.reachesBack(exhaustedAt)) return true;
    const pool = this.#pools.get(this.#shapes.profile(shape));
    for (let position = exhaustedAt; position < journal.head; position++) {
      const node = journal.nodeAt(position);
      if (node >= 0 && this.failureOf(shape, node, pool) === PASSES) return true;
    }
    return false;
  }

  /**
   * The first filter that rejects the node for another task of this service version, or `PASSES`.
   */
  failureOf(shape: number, node: number, pool: Pool): number {
    const profile = this.#shapes.profile(shape);
    const replicas = this.againstLimit(shape, node);
    return firstRefusal(profile, pool.verdictOf(node), { nodes: this.#nodes, node, replicas });
  }

  /** How many tasks on the node count against max replicas; 0 if the service has no such limit. */
  againstLimit(shape: number, node: number): number {
    if (this.#shapes.profile(shape).replicasMax === Infinity) return 0;
    const service = this.#shapes.service(shape);
    return this.#tally.get(service, node) + this.#leaving.get(service, node);
  }

  #begin(
    shape: number,
    {
      nowMs,
      tasks,
      avoided,
    }: { readonly nowMs: number; readonly tasks: number; readonly avoided: Int32Array | undefined },
  ): Pool {
    this.#end();
    const choice = this.#choice;
    const profile = this.#shapes.profile(shape);
    // Keep this set of eligible nodes for the whole search, even if `#pools` would return a smaller
    // one later.
    const pool = this.#pools.get(profile);
    choice.begin(this.#shapes.service(shape), profile, { eligible: pool.eligible, tasks });
    pool.root.begin(choice);
    for (const [node, failures] of this.#failures.tainted(shape, nowMs)) {
      choice.setTaint(node, failures);
    }
    // The node of the slot's latest attempt gets the highest penalty, so that the task changes node
    // even if it has failed on all of them.
    avoided?.forEach((node, at) => choice.avoid(node, at === 0 ? 2 : 1));
    this.#addMarked(pool);
    if (pool.root instanceof Fork) pool.root.ready();
    this.#pool = pool;
    return pool;
  }

  /**
   * Resumes the last search, if it was for the same service and placement requirements and no node
   * has changed. Returns its eligible nodes, or undefined.
   *
   * A search with failure penalties is never resumed, because they depend on the service's version
   * and on the time.
   */
  #goOn(shape: number, tasks: number): Pool | undefined {
    if (this.#pool === undefined || this.#version !== this.#nodes.version) return undefined;
    const choice = this.#choice;
    const isSame =
      choice.service === this.#shapes.service(shape) &&
      choice.profile === this.#shapes.profile(shape);
    if (!isSame || choice.hasTaint || this.#failures.knows(shape)) return undefined;
    choice.goOn(tasks);
    return this.#pool;
  }

  /** Ends the last search. */
  #end(): void {
    if (this.#pool !== undefined) this.#choice.end();
    this.#pool = undefined;
  }

  /**
   * Returns the eligible nodes for `runLone`. Restarts the iteration over them if the placement
   * requirements or any node have changed since the last call.
   */
  #lonePool(profile: CompiledProfile): Pool {
    const before = this.#loneIn;
    if (
      before !== undefined &&
      this.#loneProfile === profile &&
      this.#loneVersion === this.#nodes.version
    ) {
      return before;
    }
    const pool = this.#pools.flat(profile);
    pool.onlyLeaf.ladder.start(this.#lonePlace);
    this.#loneProfile = profile;
    this.#loneIn = pool;
    return pool;
  }

  #addMarked(pool: Pool): void {
    const choice = this.#choice;
    const { marked, markedCount } = choice;
    if (!(pool.root instanceof Fork) && !choice.hasTaint) return;
    for (let i = markedCount - 1; i >= 0; i--) {
      const node = marked[i] ?? 0;
      const leaf = pool.leafOf(node);
      if (leaf === undefined) continue;
      addToBranches(leaf, choice.replicas(node));
      if (pool.isEligible(node)) leaf.addMarked(node, choice);
    }
  }
}

/** Adds tasks to the counts of a branch and its ancestors. */
function addToBranches(branch: Branch, tasks: number): void {
  let counted: Branch['parent'] | Branch = branch;
  while (counted !== undefined) {
    counted.count += tasks;
    counted = counted.parent;
  }
}
