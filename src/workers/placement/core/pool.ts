/**
 * A *pool* caches the nodes whose attributes pass the filters of a *profile* (a task spec's
 * placement requirements). It is a decision tree with one level per placement preference, and each
 * leaf keeps its nodes sorted by load (`ladder.ts`). Profiles that differ only in their
 * reservations share a pool.
 *
 * A *narrow* pool serves only profiles with equal reservations. It omits nodes with too few free
 * resources, so that searches do not skip the same full nodes repeatedly.
 *
 * A pool is updated lazily. A node that got fuller is re-sorted when a search reaches it, and other
 * changes are read from the log of node changes (`journal.ts`) on the pool's next use. So placing a
 * task costs nothing in other pools.
 */
import assert from 'node:assert/strict';
import {
  type ConstraintSubject,
  matchesConstraints,
  subjectLabel,
} from '../../../shared/model/placement/constraints.ts';
import { grownInt32, grownUint8 } from '../../../shared/kit/columns.ts';
import type { CompiledProfile, Level } from './compiled-profile.ts';
import { hasLeft, PASSES, UNKNOWN, verdict } from '../../../shared/model/placement/filters.ts';
import { Fork, type Branch } from './fork.ts';
import type { Filed } from './ladder.ts';
import { Leaf } from './leaf.ts';
import type { NodeTable } from './node-table.ts';
import { LIKED, OTHER } from './order.ts';
import { PackedLeaf } from './packed-leaf.ts';

/** The value in `#leafOf` for an unknown node. */
const NOWHERE = -1;
/** The value in `#rung` for a node that is not eligible. */
const UNFILED = -1;

export type PoolKind = {
  readonly isNarrow: boolean;
  /** The preferences, outermost first. */
  readonly levels: readonly Level[];
  readonly isPacked: boolean;
};

export class Pool {
  readonly #nodes: NodeTable;
  readonly #profile: CompiledProfile;
  readonly #kind: PoolKind;
  /** For each node, the first filter on node attributes that it fails, or `PASSES`. */
  #verdicts = new Uint8Array(0);
  /** For each node, the index in `#leaves` of the leaf that it belongs to. */
  #leafOf = new Int32Array(0);
  /**
   * The task count (`#rung`) and free-resource bucket (`#room`) under which each node was last
   * sorted.
   */
  #rung = new Int32Array(0);
  #room = new Uint8Array(0);
  #root: Branch;
  #leaves: (Leaf | PackedLeaf)[] = [];
  #eligible = 0;
  /**
   * For each node, the version of its attributes from which `#verdicts` and `#leafOf` were
   * computed.
   */
  #factsAge = new Int32Array(0);
  /** The position up to which the log of node changes was applied; -1 before the first `sync`. */
  #readTo = -1;

  constructor(nodes: NodeTable, profile: CompiledProfile, kind: PoolKind) {
    this.#nodes = nodes;
    this.#profile = profile;
    this.#kind = kind;
    this.#root = this.#newBranch(undefined, 0);
  }

  get root(): Branch {
    return this.#root;
  }

  /** How many nodes may be chosen, according to this cache. */
  get eligible(): number {
    return this.#eligible;
  }

  /**
   * The root of the decision tree, which is a single leaf if there are no placement preferences.
   */
  get onlyLeaf(): Leaf {
    if (!(this.#root instanceof Leaf)) assert.fail('the pool must not have branches');
    return this.#root;
  }

  /** Applies all node changes since the last call. */
  sync(): void {
    const { journal } = this.#nodes;
    if (this.#readTo === journal.head) return;
    const tooFar = journal.distance(this.#readTo) > this.#nodes.size;
    if (this.#readTo < 0 || tooFar || !journal.reachesBack(this.#readTo)) this.#rebuild();
    else this.#catchUp();
    this.#readTo = journal.read();
  }

  /** The first filter on node attributes that the node fails, or `PASSES`. */
  verdictOf(node: number): number {
    return this.#verdicts[node] ?? PASSES;
  }

  /** The leaf of the decision tree that a known node belongs to, whether or not it is eligible. */
  leafOf(node: number): Leaf | PackedLeaf | undefined {
    return this.#leaves[this.#leafOf[node] ?? NOWHERE];
  }

  /** Whether the node may be chosen, according to this cache. */
  isEligible(node: number): boolean {
    return (this.#rung[node] ?? UNFILED) !== UNFILED;
  }

  /** Re-sorts a node if its task count or free resources changed. Returns whether it moved. */
  refile(node: number, leaf: Filed): boolean {
    const rung = this.#rung[node] ?? UNFILED;
    const room = this.#room[node] ?? 0;
    const tasks = this.#nodes.activeTasks(node);
    const newRoom = this.#nodes.room(node);
    if (rung === tasks && room === newRoom) return false;
    leaf.ladder.unfile(node, rung, room);
    leaf.ladder.file(node, tasks, newRoom);
    this.#rung[node] = tasks;
    this.#room[node] = newRoom;
    return true;
  }

  /**
   * Called for a node with too few free resources. If this pool omits full nodes (`isNarrow`), it
   * drops the node until the node changes.
   */
  refuse(node: number, leaf: Filed): void {
    if (!this.#kind.isNarrow) return;
    this.#unfile(node, leaf, this.#rung[node] ?? UNFILED);
  }

  #rebuild(): void {
    const { size } = this.#nodes;
    this.#leaves = [];
    this.#eligible = 0;
    this.#root = this.#newBranch(undefined, 0);
    this.#verdicts = new Uint8Array(size);
    this.#leafOf = new Int32Array(size).fill(NOWHERE);
    this.#rung = new Int32Array(size).fill(UNFILED);
    this.#room = new Uint8Array(size);
    this.#factsAge = new Int32Array(size);
    for (let node = 0; node < size; node++) this.#take(node);
  }

  #catchUp(): void {
    const { journal, size } = this.#nodes;
    this.#verdicts = grownUint8(this.#verdicts, size - 1);
    this.#leafOf = grownInt32(this.#leafOf, size - 1, NOWHERE);
    this.#rung = grownInt32(this.#rung, size - 1, UNFILED);
    this.#room = grownUint8(this.#room, size - 1);
    this.#factsAge = grownInt32(this.#factsAge, size - 1);
    for (let position = this.#readTo; position < journal.head; position++) {
      const node = journal.nodeAt(position);
      if (node >= 0) this.#take(node);
    }
  }

  /** Recomputes whether a node is eligible, and where it belongs in the decision tree. */
  #take(node: number): void {
    const rung = this.#rung[node] ?? UNFILED;
    const before = this.leafOf(node);
    if (rung !== UNFILED && before !== undefined) this.#unfile(node, before, rung);
    if (this.#factsAge[node] !== this.#nodes.factsAge(node)) this.#takeFacts(node);
    const leaf = this.leafOf(node);
    if (leaf === undefined || this.#verdicts[node] !== PASSES) return;
    if (this.#kind.isNarrow && !hasLeft(this.#nodes, node, this.#profile)) return;
    this.#file(node, leaf, this.#nodes.activeTasks(node), this.#nodes.room(node));
  }

  #takeFacts(node: number): void {
    const facts = this.#nodes.facts(node);
    this.#factsAge[node] = this.#nodes.factsAge(node);
    this.#leafOf[node] = facts === undefined ? NOWHERE : this.#leafFor(facts.subject).index;
    this.#verdicts[node] = facts === undefined ? UNKNOWN : verdict(this.#profile, facts);
  }

  #file(node: number, leaf: Filed, tasks: number, room: number): void {
    leaf.ladder.file(node, tasks, room);
    this.#rung[node] = tasks;
    this.#room[node] = room;
    this.#eligible++;
    leaf.filed++;
  }

  #unfile(node: number, leaf: Filed, rung: number): void {
    leaf.ladder.unfile(node, rung, this.#room[node] ?? 0);
    this.#rung[node] = UNFILED;
    this.#eligible--;
    leaf.filed--;
  }

  #leafFor(subject: ConstraintSubject): Leaf | PackedLeaf {
    let branch = this.#root;
    for (let depth = 0; branch instanceof Fork; depth++) {
      const value = valueOf(this.#kind.levels[depth], subject);
      const next: Branch = branch.branches.get(value) ?? this.#newBranch(branch, depth + 1);
      branch.branches.set(value, next);
      branch = next;
    }
    return branch;
  }

  #newBranch(parent: Fork | undefined, depth: number): Branch {
    const level = this.#kind.levels[depth];
    if (level !== undefined) return new Fork(parent, level.by);
    const OneLeaf = this.#kind.isPacked ? PackedLeaf : Leaf;
    const leaf = new OneLeaf(this, parent, this.#leaves.length);
    this.#leaves.push(leaf);
    return leaf;
  }
}

/** Returns the key of the branch that a node belongs to under one preference. */
function valueOf(level: Level | undefined, subject: ConstraintSubject): string {
  if (level?.by === 'label') return subjectLabel(level.label, subject) ?? '';
  return level !== undefined && matchesConstraints([level.constraint], subject) ? LIKED : OTHER;
}
