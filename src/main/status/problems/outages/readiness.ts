/**
 * Tracks which services have no ready task, and lists those that an address needs (PRB110). It remembers one ready task
 * of each service, and looks for another only when that one stops serving.
 */
import { taskCount } from '../../../../shared/client/consequences/facts.ts';
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { isServer } from '../../../../shared/model/services/servers.ts';
import { wasInterrupted } from '../../../../shared/model/tasks/task-cause.ts';
import { isNodeOrEngineDown, isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { downNodes } from '../../../orchestration/control/down-nodes.ts';
import { newestFirst } from '../../../orchestration/leader/services/core/tasks.ts';
import type { StoreContext } from '../context.ts';
import { inTurns } from '../in-turns.ts';
import { aboutService } from '../services/describe.ts';
import type { Found, ProblemSource, SourceReport } from '../source.ts';
import {
  type Operation,
  operationOf,
  type Served,
  servedOf,
  successorsOf,
  unreadySinceMs,
} from './last-served.ts';
import { type Site, sitesOf } from './sites.ts';

const UNREADY_MS = 20_000;
const TASKS_PER_STEP = 200;

/** A time without a ready task. It is the same object until a task is ready again. */
export type Gap = {
  readonly sinceMs: number;
  readonly hasServed: boolean;
  /** It had begun before this manager first looked. */
  readonly isInherited: boolean;
  readonly last: Served | undefined;
  readonly operation: Operation | undefined;
};

type Ready = Pick<TaskRow, 'id' | 'nodeId'>;

/** The search for a ready task of one service. */
type Search = {
  readonly id: string;
  readonly lost: Ready | undefined;
  from?: string | undefined;
  last?: Served;
  /** The task that served last has done its work. */
  isDone?: boolean;
};

const runsAlways = ({ spec }: Service): boolean =>
  (spec.mode?.case === 'replicated' || spec.mode?.case === 'global') && taskCount(spec) > 0;

export class Readiness implements ProblemSource {
  readonly subject = 'the ready tasks';
  readonly hasStacks = true;
  readonly notInConditions = true;
  /** By service ID. Jobs, and services that are not meant to run, have none. */
  readonly gaps = new Map<string, Gap>();
  readonly #context: StoreContext;
  readonly #onGaps: () => void;
  readonly #ready = new Map<string, Ready>();
  readonly #dirty: Set<string>;
  #sites: readonly Site[] | undefined;
  #isFirstRead = true;

  /** @param onGaps called after a read that may have changed `gaps` */
  constructor(context: StoreContext, onGaps: () => void) {
    this.#context = context;
    this.#onGaps = onGaps;
    this.#dirty = new Set(
      context.store.view((view) => Array.from(view.services.all(), ({ id }) => id)),
    );
  }

  sites(view: View): readonly Site[] {
    return (this.#sites ??= sitesOf(view));
  }

  onChanges(changes: readonly Change[]): void {
    this.#context.store.view((view) => {
      for (const change of changes) {
        if (change.kind === 'task') {
          const { id, serviceId } = change.object;
          const ready = this.#ready.get(serviceId);
          if (ready?.id === id) this.#dirty.add(serviceId);
          else if (ready === undefined && change.action !== 'remove')
            this.#takeIfReady(view, change.object);
        } else if (change.kind === 'service') {
          this.#sites = undefined;
          this.#dirty.add(change.object.id);
        } else if (change.kind === 'node' && change.action === 'update') {
          if (isNodeOrEngineDown(change.old) !== isNodeOrEngineDown(change.object))
            this.#markFor(change.object.id);
        }
      }
    });
  }

  async read(): Promise<SourceReport> {
    if (this.#dirty.size > 0) {
      const ids = [...this.#dirty];
      this.#dirty.clear();
      let search: Search | undefined;
      await inTurns(this.#context, (view) => {
        const id = search?.id ?? ids.pop();
        if (id !== undefined) search = this.#step(view, search ?? this.#begin(view, id));
        return id !== undefined;
      });
      this.#onGaps();
    }
    this.#isFirstRead = false;
    return { found: this.#context.store.view((view) => this.#overdue(view)) };
  }

  #markFor(nodeId: string): void {
    for (const [id, ready] of this.#ready) if (ready.nodeId === nodeId) this.#dirty.add(id);
    for (const id of this.gaps.keys()) this.#dirty.add(id);
  }

  #takeIfReady(view: View, row: TaskRow): boolean {
    if (!isServing(row, downNodes(view)(row))) return false;
    this.#ready.set(row.serviceId, { id: row.id, nodeId: row.nodeId });
    this.gaps.delete(row.serviceId);
    return true;
  }

  #begin(view: View, id: string): Search {
    const lost = this.#ready.get(id);
    this.#ready.delete(id);
    const row = lost && view.tasks.get(lost.id);
    if (row !== undefined) this.#takeIfReady(view, row);
    return { id, lost };
  }

  /** Reads some tasks, and returns the search unless it is over. */
  #step(view: View, search: Search): Search | undefined {
    const { id } = search;
    const service = view.services.get(id);
    if (service === undefined || !runsAlways(service)) {
      this.#ready.delete(id);
      return void this.gaps.delete(id);
    }
    if (this.#ready.has(id)) return undefined;
    const { rows, next } = view.tasks.pieceOfService(id, search.from, TASKS_PER_STEP);
    if (rows.some((row) => this.#takeIfReady(view, row)) || this.gaps.has(id))
      return this.#ready.has(id) || next === undefined ? undefined : { ...search, from: next };
    for (const row of rows) {
      const served = servedOf(view, row);
      if (served === undefined || served.untilMs < (search.last?.untilMs ?? 0)) continue;
      search.last = served;
      search.isDone = row.state === TaskState.COMPLETE && !wasInterrupted(row);
    }
    if (next !== undefined) return { ...search, from: next };
    if (search.isDone !== true || isServer(service.spec))
      this.gaps.set(id, this.#gapOf(view, service, search));
    return undefined;
  }

  #gapOf(view: View, service: Service, { lost, last }: Search): Gap {
    const nowMs = this.#context.nowMs();
    const sinceMs = lost === undefined ? last && unreadySinceMs(view, service, last) : nowMs;
    const nodeId = (lost ?? last)?.nodeId ?? '';
    return {
      sinceMs: Math.min(sinceMs ?? nowMs, nowMs),
      hasServed: sinceMs !== undefined,
      isInherited: this.#isFirstRead,
      last,
      operation: sinceMs === undefined ? undefined : operationOf(view, service, nodeId),
    };
  }

  #overdue(view: View): Found[] {
    const latestMs = this.#context.nowMs() - UNREADY_MS;
    const overdue = [...this.gaps].filter(([, gap]) => gap.hasServed && gap.sinceMs <= latestMs);
    if (overdue.length === 0) return [];
    const needed = new Map(
      this.sites(view).flatMap((site) => site.needed.map((service) => [service.id, service])),
    );
    return overdue.flatMap(([id, gap]) => {
      const service = needed.get(id);
      return service === undefined ? [] : problemOf(view, service, gap);
    });
  }
}

const STEPS: Partial<Record<TaskState, string>> = {
  [TaskState.PREPARING]: '; the next is being prepared, or its image is being pulled',
  [TaskState.READY]: '; the next waits for its turn to start',
  [TaskState.STARTING]: '; the next has started, and is not healthy yet',
};

function problemOf(view: View, service: Service, { sinceMs, last, operation }: Gap): Found {
  const [next] = last === undefined ? [] : newestFirst(successorsOf(view, service, last));
  const why = operation === undefined ? 'is ready' : `has been ready ${operation.text}`;
  return {
    ...aboutService(service),
    code: 'not-ready',
    cause: operation?.name ?? '',
    sinceMs,
    reason: `no task ${why}${(next && STEPS[next.state]) ?? ''}`,
    command: skeinCommand('service', 'ps', '--no-trunc', service.spec.annotations.name),
  };
}
