/**
 * Learns in the background which ports a service listens on, so that creating a task never waits
 * for a node (SVC93).
 */
import { whyOf } from '../../../../shared/kit/why.ts';
import { startTimeoutMsOf } from '../../../../shared/model/readiness.ts';
import { isTriedOnce, LISTENED_LABEL } from '../../../../shared/model/services/default-restart.ts';
import { isUnroutedCompose } from '../../../../shared/model/services/routed-updates.ts';
import { successionLabels } from '../../../../shared/model/services/succession.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import {
  InspectPortsRequest,
  type InspectPortsResponse,
} from '../../../../shared/wire/gen/routes.ts';
import { type Enqueue, type Leading, resultOf } from '../../../cluster/store/controller.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import { eachTask, type Part } from '../rows.ts';
import { rulesOf } from './core/rules.ts';
import { portsKey } from './keys.ts';
import { successionOfKnown } from './core/succession.ts';
import type { InspectPorts } from './predecessors.ts';

const PAUSE_MIN_MS = 1000;
/** The pause between two port queries, as a fraction of the time since the task started. */
const PAUSE_SHARE = 0.25;

type Known = { ports: readonly number[]; specVersion?: number; readonly sinceMs: number };

/**
 * Whether the leader tracks which ports the service listens on. It does not for a service with an
 * HTTP route, because the route names the ports.
 */
const isObserved = ({ spec }: Service): boolean =>
  isUnroutedCompose(spec) && startTimeoutMsOf(spec.annotations.labels) > 0;

/** Stored, because the next leader must also restart a server whose file has no `restart` (MNG200). */
function markListened(tx: Transaction, taskId: string): void {
  const task = tx.tasks.get(taskId)?.toTask();
  if (task === undefined) return;
  const labels = { ...task.annotations.labels, [LISTENED_LABEL]: 'true' };
  tx.tasks.update({ ...task, annotations: { ...task.annotations, labels } });
}

export class KnownPorts {
  readonly #leading: Leading;
  readonly #inspect: InspectPorts | undefined;
  /** The last known listening ports, by service ID. */
  readonly #known = new Map<string, Known>();

  constructor(leading: Leading, inspect: InspectPorts | undefined) {
    this.#leading = leading;
    this.#inspect = inspect;
  }

  of(serviceId: string): readonly number[] {
    return this.#known.get(serviceId)?.ports ?? [];
  }

  /** The labels that make a new task wait until it listens on the service's known ports. */
  labelsOf(service: Service): Record<string, string> | undefined {
    const ports = this.#known.get(service.id)?.ports;
    const succession = ports && successionOfKnown({ ports, httpPorts: [] }, service.spec);
    return succession && successionLabels(succession);
  }

  /** Starts or stops tracking a service's ports. @param service undefined if it was removed */
  onService(id: string, service: Service | undefined, enqueue: Enqueue): void {
    if (service === undefined || !isObserved(service)) this.#known.delete(id);
    else this.#known.getOrInsert(id, { ports: [], sinceMs: this.#leading.env.nowMs() });
    this.askSoon(id, enqueue);
  }

  askSoon(id: string, enqueue: Enqueue): void {
    if (this.#known.has(id)) enqueue(portsKey(id), this.#leading.env.nowMs() + PAUSE_MIN_MS);
  }

  /**
   * Asks a node for the ports of one running task. Returns when to ask again, because a task that
   * has just started may open more.
   */
  *reconcile(id: string): Part<number | undefined> {
    const { store, env, log } = this.#leading;
    const [service, known] = [store.head((view) => view.services.get(id)), this.#known.get(id)];
    if (service === undefined || known === undefined) return undefined;
    const { row, call } = yield* this.#ask(service);
    if (row === undefined) return undefined;
    // If the node does not answer, count the start timeout from no earlier than when this leader
    // began tracking. A new leader then keeps asking while the nodes reconnect.
    let sinceMs = Math.max(row.appliedAtMs, known.sinceMs);
    try {
      const ports = call && (yield* resultOf(call)).ports;
      if (ports !== undefined) sinceMs = row.appliedAtMs;
      // A task that has just crashed also shows no ports, so accept an empty list only for a new
      // spec version.
      if (ports !== undefined && (ports.length > 0 || row.specVersion !== known.specVersion))
        Object.assign(known, { ports, specVersion: row.specVersion });
    } catch (error) {
      log.debug({ taskId: row.id, error: whyOf(error) }, "cannot read a task's ports");
    }
    const isListening = known.ports.length > 0 && known.specVersion === row.specVersion;
    if (isListening && isTriedOnce(service.spec.annotations)) {
      const isNew = store.head(
        (view) => view.tasks.get(row.id)?.label(LISTENED_LABEL) === undefined,
      );
      if (isNew) yield (tx) => markListened(tx, row.id);
    }
    const ageMs = env.nowMs() - sinceMs;
    if (ageMs > startTimeoutMsOf(service.spec.annotations.labels)) return undefined;
    return env.nowMs() + Math.max(PAUSE_MIN_MS, Math.round(ageMs * PAUSE_SHARE));
  }

  *#ask(service: Service): Part<Question> {
    const { isFresh } = rulesOf(service);
    let question: Question = {};
    yield* eachTask(this.#leading, service, (row, view) => {
      if (!isServing(row, undefined) || !isFresh(row, view.nodes.get(row.nodeId))) return false;
      const { id, appliedAtMs, specVersion } = row;
      question = {
        row: { id, appliedAtMs, specVersion },
        call: this.#inspect?.(row.nodeId, InspectPortsRequest.create({ taskId: row.id })),
      };
      return question.call !== undefined;
    });
    return question;
  }
}

/**
 * A query for a task's listening ports. `row` is missing if no task runs. `call` is missing if no
 * running task's node can be asked.
 */
type Question = {
  /**
   * A copy of the task's fields, because the store's row is no longer valid when the answer
   * arrives.
   */
  readonly row?: Pick<TaskRow, 'id' | 'appliedAtMs' | 'specVersion'>;
  readonly call?: Promise<InspectPortsResponse> | undefined;
};
