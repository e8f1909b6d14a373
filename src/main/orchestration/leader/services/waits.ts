/**
 * Tracks the dependencies between services. A new task prepares at once, but starts only when all
 * its service's dependencies are met. A task that replaces one of the same version waits for fewer
 * of them (SVC133). The state is a cache, recomputed when a dependency changes.
 */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { circleOf, circleText, type Need, needsOf } from '../../../../shared/model/depends-on.ts';
import { staysOnWatchedHost } from '../../../../shared/model/data/host-watchers.ts';
import { isUndone } from '../../../../shared/model/services/job-runs.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { runsToEnd } from '../../../../shared/model/services/run-outcome.ts';
import { containerLabelsOf, joinsOf } from '../../../../shared/model/tasks/host-access.ts';
import { hasStartedLate, taskCause } from '../../../../shared/model/tasks/task-cause.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import type { Leading, Enqueue } from '../../../cluster/store/controller.ts';
import { obstacleOf, type DependencyState, waitText } from './core/obstacle.ts';
import type { Progress } from './core/progress.ts';
import { rulesOf } from './core/rules.ts';
import { serviceKey, waitKey } from './keys.ts';
import { readProgress } from './progress.ts';
import { isOf } from './records.ts';
import type { Part } from '../rows.ts';
import { volumeHolderIn } from '../volumes/anonymous.ts';
import type { ServiceSpec, TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  dependentDigest,
  hasCompletedFor,
} from '../../../../shared/client/deploy/plan/completed-for.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';
import { isDead, isKept, isLive, isWanted } from '../../../../shared/model/states.ts';
import type { Slot } from './core/plan-slot.ts';
import { LiveContainers, type RunsContainer } from './live-containers.ts';
import { isKeptUntilFailover, isOnItsWay } from './on-its-way.ts';
import { needsBehindJobs, startsOnRestoredData } from './restored-needs.ts';

type Labels = Service['spec']['annotations']['labels'];

type Waiting = {
  readonly needs: readonly Need[];
  /**
   * The service's task spec, kept only if the service waits for a job. A job that has already
   * completed for this spec does not block the service.
   */
  readonly task: TaskSpec | undefined;
  /** IDs of the services that it depends on. */
  readonly ids: Set<string>;
  /**
   * The specs of the unfinished jobs that block replacement tasks. Undefined if a long-running
   * service blocks them too.
   */
  jobs: readonly ServiceSpec[] | undefined;
  /**
   * The message that says what new tasks wait for. Empty if all dependencies are met, and undefined
   * until they have been checked.
   */
  text: string | undefined;
  /**
   * Like `text`, for tasks that replace a task of the same version. They wait only for jobs, such
   * as migrations, and for services that are about to start.
   */
  replacementText: string;
};

type SlotWait = Pick<Slot, 'obstacle' | 'isInForce'>;

const isWaiting = (row: TaskRow): boolean => isLive(row) && row.desiredState === TaskState.READY;

/**
 * Whether the slot's next task is a plain replacement rather than an update. That requires that an
 * earlier task of the slot has the service's current spec, and that no live task has another. Specs
 * that differ only in placement or by a forced restart count as equal.
 */
function replacesSameVersion({ spec }: Service, rows: readonly TaskRow[]): boolean {
  const earlier = rows.filter((row) => isKept(row) && !isWaiting(row));
  if (earlier.length === 0) return false;
  const digest = dependentDigest(spec.task);
  const isSame = (row: TaskRow): boolean => dependentDigest(row.shared().spec) === digest;
  return rows.filter(isLive).every(isSame) && earlier.some(isSame);
}

/**
 * Whether any of `rows` with the given task's spec version is known to have started. A task that
 * was shut down does not count, because its state no longer shows whether it ran.
 */
const hasVersionRun = ({ specVersion }: TaskRow, rows: readonly TaskRow[]): boolean =>
  rows.some((row) => row.specVersion === specVersion && STARTED.has(row.state));

const STARTED: ReadonlySet<TaskState> = new Set([
  TaskState.STARTING,
  TaskState.RUNNING,
  TaskState.FAILED,
  TaskState.COMPLETE,
]);

const STOPPED = { kind: 'failed', err: 'it was stopped before it completed' } as const;

const labelsOf = ({ spec }: Service): Labels => spec.annotations.labels;

/**
 * Whether another service waits for this service to complete. That distinguishes a one-shot service
 * from a server that exits.
 */
export function isAwaited(view: View, { spec }: Service): boolean {
  const name = spec.annotations.name.toLowerCase();
  const isNeed = (need: Need): boolean =>
    need.condition === 'completed' && need.name.toLowerCase() === name;
  return view.services.find('awaits', name).some((other) => needsOf(labelsOf(other)).some(isNeed));
}

/**
 * Whether the service is tied to a host that it monitors, and that host is unavailable. Such a
 * service must not block its dependents (BIND25).
 */
function watchesUnavailableHost(view: View, service: Service): boolean {
  if (!staysOnWatchedHost(service.spec)) return false;
  const last = volumeHolderIn(view, service, view.tasks.byService(service.id));
  const node = last && view.nodes.get(last.nodeId);
  return node !== undefined && !isAvailable(node);
}

const waitsForPort = (row: TaskRow): boolean =>
  isWanted(row) && row.state === TaskState.STARTING && taskCause(row) === 'port-wait';

/**
 * Whether `service` shares the network namespace of `other`, and a task of `other` is waiting for a
 * port to open. `service` may be what listens on that port, so it must not wait for `other`
 * (SVC132).
 */
function mayServePortOf(view: View, service: Service, other: Service): boolean {
  const joinsNetwork = joinsOf(containerLabelsOf(service.spec.task)).some(
    (join) => join.namespace === 'network' && join.service === other.spec.annotations.name,
  );
  return joinsNetwork && view.tasks.byService(other.id).some(waitsForPort);
}

export class Waits {
  readonly #leading: Leading;
  readonly #waiting = new Map<string, Waiting>();
  readonly #containers: LiveContainers;

  constructor(leading: Leading, runsContainer?: RunsContainer) {
    this.#leading = leading;
    this.#containers = new LiveContainers(leading, runsContainer);
  }

  /** Enqueues the dependents of a service that was created, removed or changed. */
  onService(change: Extract<Change, { readonly kind: 'service' }>, enqueue: Enqueue): void {
    const { object: service, action } = change;
    if (action === 'remove') this.#waiting.delete(service.id);
    else if (needsOf(labelsOf(service)).length > 0) this.#of(service);
    else this.#waiting.delete(service.id);
    if (this.#waiting.size === 0 || (action === 'update' && isOf(change.old, service))) return;
    const name = service.spec.annotations.name.toLowerCase();
    for (const [id, { needs }] of this.#waiting) {
      if (needs.some((need) => need.name.toLowerCase() === name)) enqueue(waitKey(id));
    }
  }

  /** Enqueues the dependents of the task's service if their condition may have changed. */
  onTask(row: TaskRow, old: TaskRow | undefined, enqueue: Enqueue): void {
    if (this.#waiting.size === 0) return;
    const isStep =
      old === undefined ||
      (row.state !== old.state && row.state >= TaskState.STARTING) ||
      row.state === TaskState.STARTING ||
      hasStartedLate(old) ||
      isServing(row, undefined) !== isServing(old, undefined);
    const mayChangeCondition = isStep || row.desiredState !== old.desiredState;
    // A task's error and node matter only for whether its service is about to start (`isOnItsWay`).
    if (!mayChangeCondition && row.err === old.err && row.nodeId === old.nodeId) return;
    for (const [id, { ids, text }] of this.#waiting)
      if (ids.has(row.serviceId) && (mayChangeCondition || text !== '')) enqueue(waitKey(id));
  }

  /**
   * Enqueues every service that has dependencies. Call it when a node or a failover may have
   * changed whether a dependency runs or is about to start.
   */
  checkAll(enqueue: Enqueue): void {
    for (const id of this.#waiting.keys()) enqueue(waitKey(id));
  }

  /**
   * Whether a READY task's error must be rewritten to say what the task waits for. Its node may
   * have overwritten the error, for example.
   */
  needsReason({ serviceId, state, desiredState, err }: TaskRow): boolean {
    if (this.#waiting.size === 0 || state !== TaskState.READY) return false;
    if (desiredState !== TaskState.READY) return false;
    return err !== (this.#waiting.get(serviceId)?.text ?? err);
  }

  /** Whether the service has dependencies that have not been checked yet. */
  isUnknown(service: Service): boolean {
    return needsOf(labelsOf(service)).length > 0 && this.#of(service).text === undefined;
  }

  /** What blocks new tasks: empty if nothing, undefined if the service has no dependencies. */
  obstacle(service: Service): string | undefined {
    const waiting = this.#waiting.get(service.id);
    if (waiting === undefined) return undefined;
    const isCurrent = waiting.task === undefined || deepEqual(waiting.task, service.spec.task);
    return (isCurrent ? waiting.text : undefined) ?? 'waiting while dependencies are checked';
  }

  /**
   * Returns what a slot's new task waits for, and whether the slot's old version may be restarted
   * meanwhile. `rows` are the slot's tasks.
   */
  ofSlot(view: View, service: Service, rows: readonly TaskRow[]): SlotWait {
    const obstacle = this.obstacle(service);
    const waiting = this.#waiting.get(service.id);
    if (waiting === undefined) return { obstacle };
    if (obstacle === '' || obstacle !== waiting.text) return { obstacle, isInForce: () => false };
    const { jobs, replacementText } = waiting;
    const isReplaced = !isJob(service.spec) && replacesSameVersion(service, rows);
    // A replacement waits for all dependencies until it has prepared, because a dependency may
    // still begin to start in that time, as after a reboot.
    const hasPrepared = (row: TaskRow): boolean =>
      isLive(row) && row.state >= TaskState.READY && !isDead(view.nodes.get(row.nodeId));
    return {
      obstacle: isReplaced && rows.some(hasPrepared) ? replacementText : obstacle,
      isInForce: (row) =>
        jobs !== undefined &&
        (jobs.length > 0 || (!isReplaced && hasVersionRun(row, rows))) &&
        jobs.every((job) => hasCompletedFor(job, row.shared().spec)),
    };
  }

  /** Checks a service's dependencies, and enqueues the service if what it waits for has changed. */
  *reconcile(serviceId: string, enqueue: Enqueue): Part {
    const service = this.#leading.store.head((view) => view.services.get(serviceId));
    if (service === undefined) return;
    const waiting = this.#of(service);
    const obstacles: string[] = [];
    const awaited: string[] = [];
    const jobs: ServiceSpec[] = [];
    waiting.ids.clear();
    for (const need of [...waiting.needs, ...this.#restoredNeeds(waiting)]) {
      const obstacle = obstacleOf(need, yield* this.#dependency(service, need, waiting, enqueue));
      if (obstacle === undefined) continue;
      obstacles.push(obstacle);
      const other = this.#leading.store.head((view) => view.services.byName(need.name));
      if (other === undefined) continue;
      const isMigration = need.condition === 'completed' && runsToEnd(other.spec);
      if (isMigration) jobs.push(other.spec);
      if (
        isMigration ||
        (need.condition !== 'completed' && (yield* isOnItsWay(this.#leading, other)))
      )
        awaited.push(obstacle);
    }
    waiting.jobs = jobs.length === awaited.length ? jobs : undefined;
    const [text, replacementText] = [waitText(obstacles), waitText(awaited)];
    if (waiting.text === text && waiting.replacementText === replacementText) return;
    Object.assign(waiting, { text, replacementText });
    enqueue(serviceKey(serviceId));
    if (text === '') return;
    // Reconcile the start-first services that this service waits for to complete. Each may have
    // kept its old task only because nothing was waiting for its completion (SVC7).
    for (const { name, condition } of waiting.needs) {
      const other = this.#leading.store.head((view) => view.services.byName(name));
      if (condition === 'completed' && other && rulesOf(other).startsFirst)
        enqueue(serviceKey(other.id));
    }
  }

  /**
   * Returns extra dependencies for a service that waits for jobs: those of the jobs' own
   * dependencies that start on restored data. It adds all the jobs' dependencies to `ids`, since a
   * later restore would stop their tasks.
   */
  #restoredNeeds({ needs, ids }: Waiting): readonly Need[] {
    const { store, env } = this.#leading;
    return store.head((view) =>
      needsBehindJobs(view, needs).filter(({ name }) => {
        const other = view.services.byName(name);
        if (other === undefined) return false;
        ids.add(other.id);
        return startsOnRestoredData(view, other, env.nowMs());
      }),
    );
  }

  #of(service: Service): Waiting {
    const known = this.#waiting.get(service.id);
    const needs = needsOf(labelsOf(service));
    const awaitsJob = needs.some(({ condition }) => condition === 'completed');
    const task = awaitsJob ? service.spec.task : undefined;
    if (known !== undefined && deepEqual(known.needs, needs) && deepEqual(known.task, task))
      return known;
    const ids = new Set<string>();
    const waiting = { needs, task, jobs: undefined, ids, text: undefined, replacementText: '' };
    this.#waiting.set(service.id, waiting);
    return waiting;
  }

  *#dependency(
    service: Service,
    { name, condition }: Need,
    { ids }: Waiting,
    enqueue: Enqueue,
  ): Part<DependencyState> {
    const { store } = this.#leading;
    const other = store.head((view) => view.services.byName(name));
    if (other === undefined) return { is: 'missing' };
    ids.add(other.id);
    const isNeedless = isUndone(other.spec) || hasCompletedFor(other.spec, service.spec.task);
    if (condition === 'completed' && isNeedless) return { is: 'completed earlier' };
    const circle = store.head((view) =>
      circleOf(service.spec.annotations, (each) => view.services.byName(each)?.spec.annotations),
    );
    if (circle !== undefined) return { is: 'waiting for us', circle: circleText(circle) };
    const isEnough = ({ runs, hasStarted, isBusy }: Progress): boolean =>
      ({ started: hasStarted, healthy: runs, completed: isBusy })[condition ?? 'healthy'];
    // A task on a down node still counts if the node confirms that its container runs. Only the
    // node's daemon has stopped then, and the task serves until the failover (SVC135).
    const isLost = (view: View, row: TaskRow): boolean =>
      condition !== 'completed' &&
      isKeptUntilFailover(view, row) &&
      !this.#containers.isConfirmed(row, view.nodes.get(row.nodeId), () => this.checkAll(enqueue));
    const { progress, outcome } = yield* readProgress(this.#leading, other, isEnough, isLost);
    const { runs, hasStarted } = progress;
    const rules = rulesOf(other);
    const ends = runsToEnd(other.spec);
    // A stopped service has zero replicas, which would otherwise count as all completed.
    const isOver = rules.isHalted ? outcome.kind === 'open' && !progress.isBusy : rules.isStopped;
    if (condition === 'completed' && isOver)
      return { is: 'there', runs, hasStarted, ends, outcome: STOPPED };
    const countsAsRunning = (view: View): boolean =>
      watchesUnavailableHost(view, other) || mayServePortOf(view, service, other);
    if (condition !== 'completed' && store.head(countsAsRunning))
      return { is: 'there', runs: true, hasStarted: true, ends, outcome };
    return { is: 'there', runs, hasStarted, ends, outcome };
  }
}
