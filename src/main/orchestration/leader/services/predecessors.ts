/** Asks nodes what the tasks that an update or a drain replaces serve, and derives what their successors wait for (SVC92). */
import { whyOf } from '../../../../shared/kit/why.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { probeHostOf, startTimeoutMsOf } from '../../../../shared/model/readiness.ts';
import { isDatabase } from '../../../../shared/model/services/databases.ts';
import { declaredTcpPorts } from '../../../../shared/model/services/declared-ports.ts';
import { type Succession, successionOf } from '../../../../shared/model/services/succession.ts';
import { isDead, isWanted } from '../../../../shared/model/states.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import {
  InspectPortsRequest,
  type InspectPortsResponse,
} from '../../../../shared/wire/gen/routes.ts';
import { UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import type { Leading } from '../../../cluster/store/controller.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { rowsOf } from '../rows.ts';
import type { SlotKey } from './core/ledger.ts';
import type { Order } from './core/move.ts';
import type { Rules } from './core/rules.ts';
import { newestFirst } from './core/tasks.ts';
import {
  type Declaring,
  type Served,
  successionAfter,
  successionOfKnown,
} from './core/succession.ts';
import type { Record } from './records.ts';
import { reportsOf } from '../../../workloads/volumes/locate.ts';

/** Returns undefined for a node that is disconnected or lacks the call. */
export type InspectPorts = (
  nodeId: string,
  request: InspectPortsRequest,
) => Promise<InspectPortsResponse> | undefined;

type PortsOf = (serviceId: string) => readonly number[];

type Update = {
  readonly service: Service;
  readonly rules: Rules;
  readonly record: Record | undefined;
};

/** By task ID; undefined while the node has not answered. */
type Answers = Map<string, Served | undefined>;

/** How long a drain waits for a node's answer, or for the node to connect to a new leader. */
const ANSWER_MS = 10_000;
/** How long a drain keeps the last serving replica of a service that stops first. */
const LAST_REPLICA_MS = 120_000;

type Drain = {
  readonly sinceMs: number;
  readonly answers: Answers;
  /** By service ID, the task that leaves last. */
  readonly lastTasks: Map<string, string>;
};

const isObserved = ({ spec }: Service): boolean =>
  hasComposeDefaults(spec.annotations) && startTimeoutMsOf(spec.annotations.labels) > 0;

const predecessorIn = (rows: readonly TaskRow[]): TaskRow | undefined =>
  newestFirst(rows).findLast((row) => isServing(row, undefined));

/** The tasks that a rollback replaces say nothing about the version to which it returns. */
const isRollingBack = ({ updateStatus }: Service): boolean =>
  updateStatus?.state === UpdateStatusUpdateState.ROLLBACK_STARTED;

const declarationsOf = (row: TaskRow): Declaring => ({
  annotations: row.shared().serviceAnnotations,
  endpoint: row.endpoint()?.spec,
});

/** A database gets no request, because it might store what it cannot parse. */
const questionAbout = (view: View, row: TaskRow, { spec }: Service): InspectPortsRequest =>
  InspectPortsRequest.create({
    taskId: row.id,
    sendsRequests: !isDatabase(spec, reportsOf(view)),
    host: probeHostOf(row.shared().serviceAnnotations.labels),
    onlyPorts: [...new Set([spec, declarationsOf(row)].flatMap(declaredTcpPorts))],
  });

export class Predecessors {
  readonly #leading: Leading;
  readonly #inspect: InspectPorts | undefined;
  readonly #knownPorts: PortsOf;
  /** Each update asks again. */
  readonly #answers = new WeakMap<Record, Answers>();
  /** Each drain gives its node a new spec. */
  readonly #drains = new WeakMap<Node['spec'], Drain>();

  constructor(leading: Leading, inspect: InspectPorts | undefined, knownPorts: PortsOf) {
    this.#leading = leading;
    this.#inspect = inspect;
    this.#knownPorts = knownPorts;
  }

  /** Asks about each slot's running task once, and returns whether all have answered. @param wake called after each answer */
  areKnown(service: Service, record: Record, slots: readonly SlotKey[], wake: () => void): boolean {
    if (!isObserved(service) || isRollingBack(service)) return true;
    const answers = this.#answers.getOrInsertComputed(record, () => new Map());
    const isKnown = (view: View, slot: SlotKey): boolean => {
      const old = predecessorIn(rowsOf(view, service.id, slot));
      const node = view.nodes.get(old?.nodeId ?? '');
      if (old === undefined || node === undefined || isDead(node)) return true;
      if (answers.has(old.id)) return answers.get(old.id) !== undefined;
      const call = this.#inspect?.(node.id, questionAbout(view, old, service));
      if (call === undefined) answers.set(old.id, this.#lastKnown(old));
      else void this.#receive(answers, old, call).then(wake);
      return call === undefined;
    };
    return this.#leading.store
      .head((view) => slots.map((slot) => isKnown(view, slot)))
      .every(Boolean);
  }

  /** How an update would replace this task of a drained node; undefined until the node has answered. */
  orderOf({ service, rules }: Omit<Update, 'record'>, row: TaskRow, node: Node): Order | undefined {
    const { startsFirst } = rules;
    if (!isObserved(service) || !startsFirst) return { startsFirst };
    const nowMs = this.#leading.env.nowMs();
    const { answers, sinceMs } = this.#drainOf(node);
    if (!answers.has(row.id)) {
      const question = this.#leading.store.head((view) => questionAbout(view, row, service));
      const call = this.#inspect?.(node.id, question);
      if (call !== undefined) void this.#receive(answers, row, call);
    }
    const answer = answers.get(row.id);
    if (answer === undefined) return nowMs < sinceMs + ANSWER_MS ? undefined : { startsFirst };
    return { startsFirst, succession: successionAfter(answer, service.spec, declarationsOf(row)) };
  }

  /** True for one task of each service on a drained node, for a limited time. */
  leavesLast({ id, serviceId }: TaskRow, node: Node): boolean {
    const { lastTasks, sinceMs } = this.#drainOf(node);
    const isChosen = lastTasks.getOrInsert(serviceId, id) === id;
    return isChosen && this.#leading.env.nowMs() < sinceMs + LAST_REPLICA_MS;
  }

  #drainOf({ spec }: Node): Drain {
    return this.#drains.getOrInsertComputed(spec, () => ({
      sinceMs: this.#leading.env.nowMs(),
      answers: new Map(),
      lastTasks: new Map(),
    }));
  }

  /** Replaces a node's answer, because an update must not depend on any one host. */
  #lastKnown(row: TaskRow): Served {
    return successionOf(row) ?? { ports: this.#knownPorts(row.serviceId), httpPorts: [] };
  }

  async #receive(answers: Answers, row: TaskRow, call: Promise<Served>): Promise<void> {
    // The row is invalid by the time of the answer.
    const [taskId, lastKnown] = [row.id, this.#lastKnown(row)];
    answers.set(taskId, undefined);
    try {
      answers.set(taskId, await call);
    } catch (error) {
      const text = "cannot read a task's ports; using the last known ones";
      this.#leading.log.warn({ taskId, error: whyOf(error) }, text);
      answers.set(taskId, lastKnown);
    }
  }

  /** For the slot's new task, or for the one that it would get now. */
  successionIn(view: View, update: Update, rows: readonly TaskRow[]): Succession | undefined {
    const { service, rules, record } = update;
    const [newest] = isObserved(service) ? newestFirst(rows) : [];
    if (newest === undefined) return undefined;
    const isFresh = (row: TaskRow): boolean => rules.isFresh(row, view.nodes.get(row.nodeId));
    const fresh = newestFirst(rows).find((row) => isWanted(row) && isFresh(row));
    if (fresh !== undefined) return successionOf(fresh);
    const old = isRollingBack(service) ? undefined : predecessorIn(rows);
    const answer = old && record && this.#answers.get(record)?.get(old.id);
    if (old !== undefined && answer !== undefined)
      return successionAfter(answer, service.spec, declarationsOf(old));
    // After a failed stop-first update, only the failed task still shows the ports.
    const last = successionOf(newest);
    return last === undefined || isFresh(newest) ? last : successionOfKnown(last, service.spec);
  }
}
