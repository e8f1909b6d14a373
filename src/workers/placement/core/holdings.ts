/**
 * Keeps the node table, the task table and the per-service task counts consistent when a task is
 * placed, is told to stop, or releases its resources.
 */
import type { GenericClaim } from '../../../shared/model/placement/profile.ts';
import type { NodeTable } from './node-table.ts';
import type { Shapes } from './shapes.ts';
import type { Tally } from './tally.ts';
import type { TaskTable } from './task-table.ts';

const NOT_COUNTED = -1;
const NO_CLAIMS: readonly GenericClaim[] = [];

export class Holdings {
  readonly #nodes: NodeTable;
  readonly #tasks: TaskTable;
  readonly #shapes: Shapes;
  readonly #tally: Tally;
  readonly #leaving: Tally;
  /** For each leaving task (one that is being replaced), the index of its entry in `#leaving`. */
  readonly #leavingEntries = new Map<number, number>();
  /** The generic resource claims of each task that has any. */
  readonly #claims = new Map<number, readonly GenericClaim[]>();

  constructor(state: {
    readonly nodes: NodeTable;
    readonly tasks: TaskTable;
    readonly shapes: Shapes;
    readonly tally: Tally;
    readonly leaving: Tally;
  }) {
    this.#nodes = state.nodes;
    this.#tasks = state.tasks;
    this.#shapes = state.shapes;
    this.#tally = state.tally;
    this.#leaving = state.leaving;
  }

  /** Records a task that is already on a node. */
  restore(task: number, node: number, isActive: boolean, claims: readonly GenericClaim[]): void {
    const shape = this.#tasks.shape(task);
    this.#nodes.hold(node, this.#shapes.profile(shape), claims);
    this.claim(task, claims);
    const entry = isActive ? this.#tally.count(this.#shapes.service(shape), node) : NOT_COUNTED;
    this.#tasks.hold(task, node, entry);
    if (isActive) this.#nodes.activate(node);
  }

  /** Records that a task was accepted on its preassigned node. @returns its generic resources */
  confirm(task: number, node: number): readonly GenericClaim[] {
    const shape = this.#tasks.shape(task);
    const claims = this.#nodes.place(node, this.#shapes.profile(shape));
    this.claim(task, claims);
    this.#tasks.hold(task, node, this.#tally.count(this.#shapes.service(shape), node));
    return claims;
  }

  /** Records a task's generic resources. */
  claim(task: number, claims: readonly GenericClaim[]): void {
    if (claims.length > 0) this.#claims.set(task, claims);
  }

  /**
   * Marks a task as being replaced: it no longer counts in the spread, but still counts against max
   * replicas per node.
   */
  beginLeaving(task: number): void {
    if (!this.#tasks.isActive(task)) return;
    this.deactivate(task);
    const service = this.#shapes.service(this.#tasks.shape(task));
    this.#leavingEntries.set(task, this.#leaving.count(service, this.#tasks.node(task)));
  }

  /** Undoes `beginLeaving`: the task counts as active again. */
  stay(task: number): void {
    if (!this.#leavingEntries.has(task)) return;
    this.#endLeaving(task);
    const node = this.#tasks.node(task);
    const service = this.#shapes.service(this.#tasks.shape(task));
    this.#tasks.hold(task, node, this.#tally.count(service, node));
    this.#nodes.activate(node);
  }

  #endLeaving(task: number): void {
    const entry = this.#leavingEntries.get(task);
    if (entry === undefined) return;
    this.#leavingEntries.delete(task);
    this.#leaving.add(entry, -1);
    this.#nodes.touch(this.#tasks.node(task));
  }

  /**
   * Stops counting a task that is no longer meant to run. It keeps its resources until `release`.
   */
  deactivate(task: number): void {
    if (this.#leavingEntries.size > 0) this.#endLeaving(task);
    if (!this.#tasks.isActive(task)) return;
    this.#tasks.deactivate(task);
    this.#nodes.deactivate(this.#tasks.node(task));
    this.#tally.add(this.#tasks.entry(task), -1);
  }

  /** Releases everything that the task holds. */
  release(task: number): void {
    this.deactivate(task);
    const profile = this.#shapes.profile(this.#tasks.shape(task));
    this.#nodes.release(this.#tasks.node(task), profile, this.#takeClaims(task));
  }

  #takeClaims(task: number): readonly GenericClaim[] {
    if (this.#claims.size === 0) return NO_CLAIMS;
    const claims = this.#claims.get(task);
    if (claims === undefined) return NO_CLAIMS;
    this.#claims.delete(task);
    return claims;
  }
}
