/**
 * Asks nodes which ports the old tasks (*predecessors*) of an update or move serve. From those it
 * derives the ports that each replacement must serve before it counts as running (SVC92).
 *
 * A move keeps the spec, so a route that the old task answers without a 5xx status must work on the
 * new task too (SVC151). An update may change what a route answers, and does not ask.
 */
import { whyOf } from '../../../../shared/kit/why.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { pagesOf, probeHostOf, startTimeoutMsOf } from '../../../../shared/model/readiness.ts';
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

/**
 * Asks a node for a task's ports. Returns undefined if the node is disconnected or lacks that RPC.
 */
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

/** The ports that each old task serves, by task ID; undefined while its node has not answered. */
type Answers = Map<string, Served | undefined>;

/**
 * How long a drain waits for a node to report a task's ports. This includes the time for the node
 * to connect to a new leader.
 */
const ANSWER_MS = 10_000;
/** How long a drain keeps the last serving replica of a stop-first service. */
const LAST_REPLICA_MS = 120_000;

type Drain = {
  readonly sinceMs: number;
  readonly answers: Answers;
  /** By service ID, the ID of the task that the drain stops last. */
  readonly lastTasks: Map<string, string>;
};

const isObserved = ({ spec }: Service): boolean =>
  hasComposeDefaults(spec.annotations) && startTimeoutMsOf(spec.annotations.labels) > 0;

const predecessorIn = (rows: readonly TaskRow[]): TaskRow | undefined =>
  newestFirst(rows).findLast((row) => isServing(row, undefined));

/**
 * A rollback does not ask for the ports of the tasks that it replaces, because they say nothing
 * about the version that it restores.
 */
const isRollingBack = ({ updateStatus }: Service): boolean =>
  updateStatus?.state === UpdateStatusUpdateState.ROLLBACK_STARTED;

const declarationsOf = (row: TaskRow): Declaring => ({
  annotations: row.shared().serviceAnnotations,
  endpoint: row.endpoint()?.spec,
});

/**
 * Builds the query for a task's ports. The node must not probe a database with HTTP requests,
 * because a database might store input that it cannot parse.
 */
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
  /**
   * The ports that nodes reported for old tasks. The key is the service's in-memory record, which
   * is new for each update, so that each update asks again.
   */
  readonly #answers = new WeakMap<Record, Answers>();
  /** The state of each drain, keyed by the node's spec object, which is new for each drain. */
  readonly #drains = new WeakMap<Node['spec'], Drain>();
  /** The answers for a service's rebalances, by the ID of the new task. */
  readonly #rebalances = new WeakMap<Service, Map<string, Answers>>();

  constructor(leading: Leading, inspect: InspectPorts | undefined, knownPorts: PortsOf) {
    this.#leading = leading;
    this.#inspect = inspect;
    this.#knownPorts = knownPorts;
  }

  /**
   * Queries the ports of each slot's running task once, and returns whether all answers have
   * arrived.
   *
   * @param wake called after each answer
   */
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

  /**
   * Returns the update order and the required ports for replacing this task on a drained node.
   * Returns undefined while waiting for the node to report the task's ports.
   */
  orderOf({ service, rules }: Omit<Update, 'record'>, row: TaskRow, node: Node): Order | undefined {
    const { startsFirst } = rules;
    if (!isObserved(service) || !startsFirst) return { startsFirst };
    const nowMs = this.#leading.env.nowMs();
    const { answers, sinceMs } = this.#drainOf(node);
    const answer = this.#askForMove(answers, service, row);
    if (answer === undefined) return nowMs < sinceMs + ANSWER_MS ? undefined : { startsFirst };
    return { startsFirst, succession: successionAfter(answer, service.spec, declarationsOf(row)) };
  }

  /** Like `orderOf`, for a rebalance. Only a route that works on the old task requires anything. */
  rebalanceOrderOf(service: Service, old: TaskRow, next: TaskRow): Order | undefined {
    const plain = { startsFirst: true };
    if (!isObserved(service) || pagesOf(service.spec.annotations.labels).length === 0) return plain;
    const answers = this.#rebalances
      .getOrInsertComputed(service, () => new Map())
      .getOrInsertComputed(next.id, () => new Map());
    const answer = this.#askForMove(answers, service, old);
    if (answer === undefined) return answers.has(old.id) ? undefined : plain;
    const succession = successionAfter(answer, service.spec, declarationsOf(old));
    return succession?.workingPorts === undefined ? plain : { ...plain, succession };
  }

  /** Asks the task's node once it is connected, and returns the answer if that has arrived. */
  #askForMove(answers: Answers, service: Service, row: TaskRow): Served | undefined {
    if (!answers.has(row.id)) {
      const question = this.#leading.store.head((view) => questionAbout(view, row, service));
      const pages = pagesOf(service.spec.annotations.labels);
      const call = this.#inspect?.(row.nodeId, { ...question, pages });
      if (call !== undefined) void this.#receive(answers, row, call);
    }
    return answers.get(row.id);
  }

  /**
   * Whether the drain stops this task last among its service's tasks. The first task asked about is
   * chosen, and only until the drain has lasted `LAST_REPLICA_MS`.
   */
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

  /**
   * The ports to assume if a task's node does not answer, so that no single host blocks an update.
   */
  #lastKnown(row: TaskRow): Served {
    return successionOf(row) ?? { ports: this.#knownPorts(row.serviceId), httpPorts: [] };
  }

  async #receive(answers: Answers, row: TaskRow, call: Promise<Served>): Promise<void> {
    // Copy these now, because the store's row is no longer valid when the answer arrives.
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

  /**
   * The ports that the slot's new task must serve. If that task does not exist yet, the ports that
   * it would get if it were created now.
   */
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
    // After a failed stop-first update, only the failed task's labels still record the ports.
    const last = successionOf(newest);
    return last === undefined || isFresh(newest) ? last : successionOfKnown(last, service.spec);
  }
}
