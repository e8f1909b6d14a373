/**
 * Explains why tasks are pending: once per task, and again when the reason changes.
 *
 * An explanation counts the nodes that each filter rejects, which needs a scan of all nodes. So it
 * is computed at most once a second per *shape* (one version of a service), and each scheduling
 * pass scans a limited number of nodes. Shapes with equal requirements share an explanation.
 */
import type { Explanation } from '../../../shared/lanes/placement.ts';
import { Int32List } from '../../../shared/kit/columns.ts';
import type { CompiledProfile } from './compiled-profile.ts';
import {
  explanation,
  FILTERS,
  isHome,
  noSuitableNode,
  PASSES,
} from '../../../shared/model/placement/filters.ts';
import type { NodeTable } from './node-table.ts';
import type { Pools } from './pools.ts';
import type { Search } from './search.ts';
import type { Shapes } from './shapes.ts';
import type { TaskTable } from './task-table.ts';

const AGAIN_AFTER_MS = 1_000;
const NODES_PER_TURN_MAX = 2_000_000;

export type Explained = {
  readonly explanations: readonly Explanation[];
  /**
   * Whether explanations remain to be computed, because this scheduling pass hit its work limit.
   */
  readonly hasMore: boolean;
  /** When a possibly outdated explanation may be recomputed; undefined if there is none. */
  readonly wakeAtMs: number | undefined;
};

/** Why no node can take a task. An object, so that it can be compared by identity. */
type Reason = { readonly text: string };

/** The explanation that was reported for the waiting tasks of one service version. */
type Reported = {
  reason: Reason;
  /**
   * The text's version, 0 before the first text. Each task stores the version last reported for it.
   */
  id: number;
  /** When the text was last computed, and from which version of the node table. */
  atMs: number;
  version: number;
  /** Whether the current text has yet to be reported for some waiting task. */
  isDue: boolean;
};

const NOTHING_DUE: Explained = { explanations: [], hasMore: false, wakeAtMs: undefined };

const NO_REASON: Reason = { text: '' };

export class Explainer {
  readonly #nodes: NodeTable;
  readonly #pools: Pools;
  readonly #tasks: TaskTable;
  readonly #shapes: Shapes;
  readonly #search: Search;
  /** The last explanation for each service version, keyed by its number (`shape`). */
  readonly #reported = new Map<number, Reported>();
  /**
   * Cached reasons that hold for all services with the same placement requirements (profile). They
   * are valid while the node table's version equals `#sharedVersion`.
   */
  #shared = new Map<CompiledProfile, Reason>();
  #sharedVersion = -1;

  constructor(state: {
    readonly nodes: NodeTable;
    readonly pools: Pools;
    readonly tasks: TaskTable;
    readonly shapes: Shapes;
    readonly search: Search;
  }) {
    this.#nodes = state.nodes;
    this.#pools = state.pools;
    this.#tasks = state.tasks;
    this.#shapes = state.shapes;
    this.#search = state.search;
  }

  /** Called when tasks of these service versions start waiting, and so need an explanation. */
  waits(shapes: Int32Array): void {
    if (this.#reported.size === 0) return;
    for (const shape of shapes) {
      const reported = this.#reported.get(shape);
      if (reported !== undefined) reported.isDue = true;
    }
  }

  forgetShape(shape: number): void {
    this.#reported.delete(shape);
  }

  /**
   * Returns the new or changed explanations for these service versions, whose tasks fit no node.
   */
  explain(shapes: Int32List, nowMs: number): Explained {
    if (shapes.length === 0) return NOTHING_DUE;
    const batch = new ExplanationBatch();
    let nodesLeft = NODES_PER_TURN_MAX;
    let hasMore = false;
    let wakeAtMs = Infinity;
    for (let i = 0; i < shapes.length; i++) {
      const shape = shapes.at(i);
      const reported = this.#reportedTo(shape);
      if (reported.version !== this.#nodes.version) {
        const dueAtMs = reported.atMs + AGAIN_AFTER_MS;
        if (nowMs < dueAtMs) wakeAtMs = Math.min(wakeAtMs, dueAtMs);
        else if (nodesLeft > 0) nodesLeft -= this.#renew(shape, reported, nowMs);
        else hasMore = true;
      }
      if (reported.isDue && reported.id > 0) this.#report(shape, reported, batch);
    }
    const explanations = batch.explanations();
    return { explanations, hasMore, wakeAtMs: wakeAtMs === Infinity ? undefined : wakeAtMs };
  }

  /** Explains why a preassigned node cannot take a task, unless that was already reported. */
  reportPreset(task: number, failure: number, explanations: Explanation[]): void {
    if (this.#tasks.reported(task) === failure + 1) return;
    this.#tasks.setReported(task, failure + 1);
    const counts = new Int32Array(FILTERS.length);
    counts[failure] = 1;
    const text = explanation(counts, this.#shapes.profile(this.#tasks.shape(task)));
    explanations.push({ tasks: Int32Array.of(task), text });
  }

  #reportedTo(shape: number): Reported {
    const known = this.#reported.get(shape);
    if (known !== undefined) return known;
    const reported = { reason: NO_REASON, id: 0, atMs: -Infinity, version: -1, isDue: true };
    this.#reported.set(shape, reported);
    return reported;
  }

  /** Recomputes why a service version's tasks fit no node. @returns how many nodes were examined */
  #renew(shape: number, reported: Reported, nowMs: number): number {
    const { reason, examined } = this.#reason(shape);
    reported.atMs = nowMs;
    reported.version = this.#nodes.version;
    if (reported.id === 0 || reason.text !== reported.reason.text) {
      reported.id++;
      reported.isDue = true;
    }
    reported.reason = reason;
    return examined;
  }

  #reason(shape: number): { readonly reason: Reason; readonly examined: number } {
    const profile = this.#shapes.profile(shape);
    if (this.#sharedVersion !== this.#nodes.version) {
      this.#shared = new Map();
      this.#sharedVersion = this.#nodes.version;
    }
    const shared = this.#shared.get(profile);
    if (shared !== undefined) return { reason: shared, examined: 0 };
    const reason = { text: noSuitableNode(this.#counts(shape, profile), profile) };
    if (profile.replicasMax === Infinity) this.#shared.set(profile, reason);
    return { reason, examined: Math.max(1, this.#nodes.size) };
  }

  #counts(shape: number, profile: CompiledProfile): Int32Array {
    const counts = new Int32Array(FILTERS.length);
    const pool = this.#pools.get(profile);
    for (let node = 0; node < this.#nodes.size; node++) {
      const facts = this.#nodes.facts(node);
      // Count only the nodes that have the task's data: why the others would reject it does not
      // matter.
      if (facts === undefined || !isHome(facts, profile)) continue;
      const failure = this.#search.failureOf(shape, node, pool);
      if (failure !== PASSES) counts[failure] = (counts[failure] ?? 0) + 1;
    }
    return counts;
  }

  /** Reports a service version's current explanation for each waiting task that still lacks it. */
  #report(shape: number, reported: Reported, batch: ExplanationBatch): void {
    const tasks = this.#tasks;
    for (let task = tasks.first(this.#shapes.queue(shape)); task >= 0; task = tasks.next(task)) {
      if (tasks.reported(task) === reported.id) continue;
      tasks.setReported(task, reported.id);
      batch.add(task, reported.reason);
    }
    reported.isDue = false;
  }
}

/**
 * Collects the explanations of one scheduling pass, grouping consecutive tasks with the same
 * reason.
 */
class ExplanationBatch {
  readonly #reported: Explanation[] = [];
  readonly #tasks = new Int32List();
  #reason = NO_REASON;

  add(task: number, reason: Reason): void {
    if (reason !== this.#reason) this.#close();
    this.#reason = reason;
    this.#tasks.push(task);
  }

  explanations(): readonly Explanation[] {
    this.#close();
    return this.#reported;
  }

  #close(): void {
    if (this.#tasks.length === 0) return;
    this.#reported.push({ tasks: this.#tasks.copy(), ...this.#reason });
    this.#tasks.clear();
  }
}
