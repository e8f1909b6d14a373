/** Services and tasks, with what a list shows beside them. */
import { byAlphabet } from '../kit/alphabet.ts';
import { isJob } from '../model/checks/service-checks.ts';
import { needsOf } from '../model/depends-on.ts';
import { migrationTest } from '../model/services/releases.ts';
import { isServing } from '../model/tasks/task-condition.ts';
import { BRIEF } from '../rpc/brief.ts';
import type {
  ListServiceStatusesResponseServiceStatus as Status,
  ListTasksRequestFilters,
} from '../wire/gen/control.ts';
import type { Node, Service, Task } from '../wire/gen/objects.ts';
import { TaskState } from '../wire/gen/types.ts';
import type { Init } from '../wire/runtime.ts';
import type { Cluster, Control } from './cluster.ts';
import { completedSlots, isOneOff } from './rollout/convergence.ts';
import { taskDiagnoser } from './diagnosis/diagnose-task.ts';
import { diagnoseUpdate } from './diagnosis/diagnose-update.ts';
import type { Diagnosis } from './diagnosis/diagnosis.ts';
import { completionsOf, type JobRun, lastRunOf } from './text/job-results.ts';
import { PortMesh } from './diagnosis/published-ports.ts';
import { type Condition, serviceConditions } from './service-conditions.ts';
import { inOrder, isOver, type TaskPosition } from './task-order.ts';

export type ServiceRow = {
  readonly service: Service;
  /** `completedTasks` also counts the finished tasks of a service that does not restart them. */
  readonly status: Status | undefined;
  readonly mesh: PortMesh;
  /** The services that its tasks wait for, as a sentence; empty if they do not wait. */
  readonly waits?: string;
  /** Set while an update is paused or stalled. */
  readonly haltedUpdate?: HaltedUpdate | undefined;
  /** Undefined if the manager is a Docker Engine. */
  readonly condition?: Condition | undefined;
  /** Only for a job, or a one-off service that has completed or that another one awaits. */
  readonly lastRun?: JobRun | undefined;
};

export type HaltedUpdate = {
  readonly diagnosis: Diagnosis;
  /** Running tasks that have the newest spec. */
  readonly upToDate: number;
};

/** The tasks of a larger job are not read for a list. */
const JOB_TASKS_MAX = 1000;

/** Sorted by name. Tasks are read only for jobs, and for the services whose counts do not explain their state. */
export async function serviceRows(
  cluster: Pick<Cluster, 'control' | 'routes'> & Partial<Pick<Cluster, 'problems'>>,
  services: readonly Service[],
): Promise<readonly ServiceRow[]> {
  const { control, problems } = cluster;
  const serviceIds = services.map(({ id }) => id);
  const dependent = services.filter(({ spec }) => needsOf(spec.annotations.labels).length > 0);
  const [{ statuses }, mesh, held, conditions] = await Promise.all([
    control.ListServiceStatuses({ services: serviceIds }),
    PortMesh.for(services, cluster),
    tasksByService(control, dependent, { desiredStates: [TaskState.READY] }),
    problems && serviceConditions({ problems }, { serviceIds }),
  ]);
  const statusOf = new Map(statuses.map((status) => [status.serviceId, status]));
  const unclear = services.filter(
    (service) => haltOf(service) !== undefined || mayBeDone(service, statusOf.get(service.id)),
  );
  const isMigration = migrationTest(services.map(({ spec }) => spec));
  const jobs = new Set(services.filter(({ spec }) => isJob(spec) || isMigration(spec)));
  const isSmall = (service: Service): boolean => {
    const status = statusOf.get(service.id);
    return status !== undefined && completionsOf(service, status) <= JOB_TASKS_MAX;
  };
  const [newest, runs] = await Promise.all([
    tasksByService(control, unclear, { upToDate: true }),
    tasksByService(control, [...jobs].filter(isSmall), {}),
  ]);
  return services
    .map((service): ServiceRow => {
      const tasks = newest.get(service.id) ?? [];
      const counted = statusOf.get(service.id);
      const status =
        counted !== undefined && mayBeDone(service, counted)
          ? { ...counted, completedTasks: completedSlots(service, tasks, () => true) }
          : counted;
      const hasRuns =
        status !== undefined &&
        (jobs.has(service) || (status.completedTasks > 0 && status.runningTasks === 0));
      const halt = haltOf(service);
      // A migration's result says more than the state of its update.
      const diagnosis =
        halt?.code === 'update-paused' && isMigration(service.spec) ? undefined : halt;
      return {
        service,
        status,
        condition: conditions?.get(service.id),
        lastRun: hasRuns ? lastRunOf(service, status, runs.get(service.id) ?? tasks) : undefined,
        mesh,
        waits: held.get(service.id)?.findLast(isWaiting)?.status.err ?? '',
        haltedUpdate: diagnosis && { diagnosis, upToDate: tasks.filter(isRunning).length },
      };
    })
    .toSorted((a, b) =>
      byAlphabet(a.service.spec.annotations.name, b.service.spec.annotations.name),
    );
}

function haltOf(service: Service): Diagnosis | undefined {
  if (service.updateStatus === undefined) return undefined;
  const diagnosis = diagnoseUpdate(service);
  return diagnosis?.code === 'update-rolled-back' ? undefined : diagnosis;
}

const mayBeDone = (service: Service, status: Status | undefined): boolean =>
  status !== undefined && status.runningTasks < status.desiredTasks && isOneOff(service);

const isWaiting = ({ status }: Task): boolean =>
  status.state === TaskState.READY && status.err !== '';

const isRunning = (task: Task): boolean => isServing(task, undefined);

type Filters = Init<ListTasksRequestFilters>;

async function tasksByService(
  control: Control,
  services: readonly Service[],
  filters: Filters,
): Promise<ReadonlyMap<string, readonly Task[]>> {
  if (services.length === 0) return new Map();
  const request = { filters: { ...filters, serviceIds: services.map(({ id }) => id) } };
  const { tasks } = await control.ListTasks(request, { metadata: BRIEF });
  return Map.groupBy(tasks, ({ serviceId }) => serviceId);
}

export type TaskRow = {
  /** Brief: of the spec it has only the image. */
  readonly task: Task;
  readonly node: Node | undefined;
  readonly diagnosis?: Diagnosis | undefined;
};

/** The control API's task filters, and two that it lacks. */
export type TaskQuery = Filters & {
  /** Only tasks that are observed in one of these states. */
  readonly states?: readonly TaskState[];
  /** Also tasks that are no longer meant to run. */
  readonly all?: boolean;
};

/** The first characters of IDs. */
const ID_PREFIXES: readonly string[] = Array.from('0123456789abcdefghijklmnopqrstuvwxyz');
/** If the first prefix has more tasks than this, each of the others gets its own request. */
const PAGE_TASKS_MAX = 500;

/** Reads tasks in pages by ID prefix, so that no single response holds a million of them. */
async function* taskPages(
  control: Control,
  { states = [], all = false, ...filters }: TaskQuery,
): AsyncGenerator<readonly Task[]> {
  const read = async (idPrefixes: readonly string[]): Promise<readonly Task[]> =>
    (await control.ListTasks({ filters: { ...filters, idPrefixes } }, { metadata: BRIEF })).tasks;
  const matches = (task: Task): boolean =>
    (states.length === 0 || states.includes(task.status.state)) && (all || !isOver(task));
  const { idPrefixes = [] } = filters;
  const first = await read(idPrefixes.length > 0 ? idPrefixes : ID_PREFIXES.slice(0, 1));
  yield first.filter(matches);
  if (idPrefixes.length > 0) return;
  const others = ID_PREFIXES.slice(1);
  const pages = first.length <= PAGE_TASKS_MAX ? [others] : others.map((prefix) => [prefix]);
  for (const page of pages) yield (await read(page)).filter(matches);
}

/** By service and slot, the newest task of a slot first. */
export async function listTasks(control: Control, query: TaskQuery): Promise<readonly TaskRow[]> {
  const { nodes } = await control.ListNodes({});
  const tasks = (await Array.fromAsync(taskPages(control, query))).flat();
  const diagnose = await taskDiagnoser(control, tasks, nodes);
  const byId = new Map(nodes.map((node) => [node.id, node]));
  return inOrder(
    tasks.map((task) => ({ task, node: byId.get(task.nodeId), diagnosis: diagnose(task) })),
  );
}

/** The IDs of the same tasks in the same order. Keeps only what sorting needs in memory. */
export async function listTaskIds(control: Control, query: TaskQuery): Promise<readonly string[]> {
  const names = new Map<string, TaskPosition['serviceAnnotations']>();
  const rows: { readonly id: string; readonly task: TaskPosition }[] = [];
  for await (const tasks of taskPages(control, query)) {
    for (const { id, slot, nodeId, serviceId, desiredState, ...rest } of tasks) {
      const { createdAt, version } = rest.meta;
      const serviceAnnotations = names.getOrInsert(serviceId, rest.serviceAnnotations);
      const status = { state: rest.status.state };
      const meta = { createdAt, version };
      const annotations = slot === 0 ? rest.annotations : undefined;
      const task = { slot, nodeId, desiredState, annotations, serviceAnnotations, status, meta };
      rows.push({ id, task });
    }
  }
  return inOrder(rows).map(({ id }) => id);
}
