/** Stops or removes services, each after the tasks of its dependents have ended. */
import { namingAmong, stopLimitMs, stoppedBefore } from '../stack/stop-order.ts';
import { isNodeOrEngineDown } from '../model/tasks/task-condition.ts';
import { Code, unless } from '../rpc/errors.ts';
import { CLUSTER_LABEL, DOCKER_LABEL, stackOf } from '../stack/labels.ts';
import type { Service, Task } from '../wire/gen/objects.ts';
import { TaskState } from '../wire/gen/types.ts';
import { Changes } from './changes.ts';
import type { Cluster } from './cluster.ts';
import { resuming } from './deploy/apply/resume.ts';

/** A shorter wait is not reported. */
const QUIET_MS = 1000;

export type StopOptions = {
  readonly onNote?: ((text: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Called after each wait. It throws if the caller has lost its lock. */
  readonly confirm?: (() => Promise<void>) | undefined;
  /** After this time the remaining services are stopped at once. */
  readonly deadlineMs?: number;
};

export type OrderedStop = StopOptions & {
  readonly services: readonly Service[];
  readonly stop: (service: Service) => Promise<unknown>;
  /** The tasks of this stack's removed services count too, so a repeated command keeps the order. */
  readonly stack?: string | undefined;
  /** Also waits for the tasks that no service waits for. */
  readonly awaitsAll?: boolean;
};

/** The tasks that are not known to have ended, each as `NAME on node HOST`. */
export type Unstopped = {
  /** They were awaited for their whole limit, or until the deadline. */
  readonly stuck: readonly string[];
  readonly onDownNodes: readonly string[];
};

type Ending = { readonly task: Task; readonly title: string; readonly isDown: boolean };

/** A service, or what its tasks still show of a removed one. */
type Member = { readonly id: string; readonly spec: Pick<Service['spec'], 'annotations'> };

/** The tasks of a stack, or else of these services, that may have a container. */
export async function liveTasks(
  { control }: Cluster,
  { stack, services }: Pick<OrderedStop, 'stack' | 'services'>,
): Promise<readonly Task[]> {
  const filters =
    stack === undefined
      ? [{ serviceIds: services.map(({ id }) => id) }]
      : [CLUSTER_LABEL, DOCKER_LABEL].map((label) => ({ labels: { [label]: stack } }));
  const lists = await Promise.all(filters.map((each) => control.ListTasks({ filters: each })));
  const byId = new Map(lists.flatMap(({ tasks }) => tasks).map((task) => [task.id, task]));
  const isOwn = ({ serviceAnnotations: annotations }: Task): boolean =>
    stack === undefined || stackOf({ spec: { annotations } }) === stack;
  return [...byId.values()]
    .filter(isOwn)
    .filter(({ status: { state } }) => state >= TaskState.ASSIGNED && state <= TaskState.RUNNING);
}

async function readEnding(
  cluster: Cluster,
  request: OrderedStop,
  stoppedIds: ReadonlySet<string>,
): Promise<readonly Ending[]> {
  const all = await liveTasks(cluster, request);
  const tasks = all.filter(({ serviceId }) => stoppedIds.has(serviceId));
  return endingOf(cluster, tasks);
}

export async function endingOf(
  cluster: Cluster,
  tasks: readonly Task[],
): Promise<readonly Ending[]> {
  if (tasks.length === 0) return [];
  const nodes = new Map((await cluster.control.ListNodes({})).nodes.map((each) => [each.id, each]));
  return tasks.map((task) => {
    const node = nodes.get(task.nodeId);
    const name = `${task.serviceAnnotations.name}${task.slot ? `.${task.slot}` : ''}`;
    const title = `${name} on node ${node?.description?.hostname ?? task.nodeId}`;
    return { task, title, isDown: node === undefined || isNodeOrEngineDown(node) };
  });
}

/** The removed services that still have tasks, and for each service to stop, the IDs of those that stop before it. */
async function readOrder(cluster: Cluster, request: OrderedStop) {
  const [{ services }, tasks] = await Promise.all([
    cluster.control.ListServices({}),
    request.stack === undefined ? [] : liveTasks(cluster, request),
  ]);
  const members = new Map<string, Member>(services.map((each) => [each.id, each]));
  const removedIds = new Set<string>();
  for (const { serviceId: id, serviceAnnotations: annotations } of tasks) {
    if (members.has(id)) continue;
    members.set(id, { id, spec: { annotations } });
    removedIds.add(id);
  }
  const naming = namingAmong([...members.values()]);
  const pending = request.services.map((service) => ({
    service,
    earlierIds: stoppedBefore(members.get(service.id) ?? service, naming).map(({ id }) => id),
  }));
  return { removedIds, pending };
}

export function tasksText(titles: readonly string[]): string {
  const more = titles.length > 3 ? `, and ${titles.length - 3} more` : '';
  return titles.toSorted().slice(0, 3).join(', ') + more;
}

/** A task on a node that is down is not waited for, and a stuck one only for its limit. @throws the signal's reason */
export async function stopInOrder(cluster: Cluster, request: OrderedStop): Promise<Unstopped> {
  const { clock } = cluster;
  const { stop, signal, onNote, deadlineMs = Infinity } = request;
  const confirm = async (): Promise<void> => await request.confirm?.();
  const order = await resuming(cluster, () => readOrder(cluster, request), request);
  const stoppedIds = order.removedIds;
  const firstSeenMs = new Map<string, number>();
  const waitedMs = ({ task }: Ending): number =>
    clock.nowMs() - firstSeenMs.getOrInsert(task.id, clock.nowMs());
  const isAwaited = (each: Ending): boolean =>
    !each.isDown && waitedMs(each) < stopLimitMs(each.task) && clock.nowMs() < deadlineMs;
  using cleanup = new DisposableStack();
  let changes: Changes | undefined;
  let { pending } = order;
  let ending: readonly Ending[] = [];
  let reported = '';
  while (pending.length > 0 || request.awaitsAll === true) {
    signal?.throwIfAborted();
    if (stoppedIds.size > 0)
      ending = await resuming(cluster, () => readEnding(cluster, request, stoppedIds), request);
    const awaited = ending.filter(isAwaited);
    const busyIds = new Set([
      ...pending.map(({ service }) => service.id),
      ...awaited.map(({ task }) => task.serviceId),
    ]);
    const due = new Set(
      pending.filter(({ earlierIds }) => !earlierIds.some((id) => busyIds.has(id))),
    );
    const isOver = due.size === 0 && awaited.length === 0;
    if (changes !== undefined && (isOver || due.size > 0))
      await resuming(cluster, confirm, request);
    if (isOver) break;
    if (due.size > 0) {
      for (const { service } of due) {
        await stop(service);
        stoppedIds.add(service.id);
      }
      pending = pending.filter((each) => !due.has(each));
      continue;
    }
    const slow = awaited.filter((each) => waitedMs(each) >= QUIET_MS).map(({ title }) => title);
    const text = tasksText(slow);
    if (text !== '' && text !== reported) onNote?.(`Waiting for tasks to stop: ${text}`);
    reported = text;
    // Reads again after the watch has opened, so that no change is missed.
    if (changes === undefined)
      changes = cleanup.use(await Changes.open(cluster, { kinds: ['task', 'node'] }, signal));
    else await changes.next(QUIET_MS);
  }
  const titlesOf = (test: (each: Ending) => boolean) =>
    ending.filter(test).map(({ title }) => title);
  return {
    stuck: titlesOf((each) => !each.isDown && !isAwaited(each)),
    onDownNodes: titlesOf(({ isDown }) => isDown),
  };
}

export const removeInOrder = (cluster: Cluster, request: Omit<OrderedStop, 'stop'>) =>
  stopInOrder(cluster, {
    ...request,
    // The leader removes the service of a one-off command by itself.
    stop: ({ id }) => unless(Code.NOT_FOUND, cluster.control.RemoveService({ serviceId: id })),
  });
