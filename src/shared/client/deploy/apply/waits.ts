/** Waits for the leader to act on a removal or an update, when the next step depends on that. */
import { heldPorts, holderKey } from '../../../model/checks/conflict-checks.ts';
import { containerOf } from '../../../spec/edit.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../wire/gen/types.ts';
import { Changes, type Scope } from '../../changes.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';

/** The leader acts at once, but the managers may be electing one. */
const TIMEOUT_MS = 30_000;

/** Resolves with false if the time is up first. */
async function until(
  cluster: Cluster,
  scope: Scope,
  isDone: () => Promise<boolean>,
  timeoutMs = TIMEOUT_MS,
): Promise<boolean> {
  const { clock } = cluster;
  const deadlineMs = clock.nowMs() + timeoutMs;
  if (await isDone()) return true;
  using changes = await Changes.open(cluster, scope);
  while (!(await isDone())) {
    if (clock.nowMs() >= deadlineMs) return false;
    await changes.next(deadlineMs - clock.nowMs());
  }
  return true;
}

/** Resolves when no task of these removed services is meant to run: their networks can be removed then. */
export async function tasksHaveToEnd(
  cluster: Cluster,
  serviceIds: readonly string[],
): Promise<void> {
  if (serviceIds.length === 0) return;
  const isOver = await until(cluster, { kinds: ['task'], serviceIds }, async () => {
    const { tasks } = await cluster.control.ListTasks({ filters: { serviceIds } });
    return tasks.every(({ desiredState }) => desiredState > TaskState.RUNNING);
  });
  if (isOver) return;
  throw new ClientError(
    'failed',
    'the leader has not shut down the tasks yet; run the command again to remove the ' +
      'remaining objects',
  );
}

/** Resolves when this removed service has no running task, except on nodes that are down. */
export async function tasksHaveToStop(
  cluster: Cluster,
  { id, spec }: Service,
  deadlineMs = Infinity,
): Promise<void> {
  const { control, clock } = cluster;
  const serviceIds = [id];
  const haveStopped = async (): Promise<boolean> => {
    const { tasks } = await control.ListTasks({ filters: { serviceIds } });
    const busy = new Set(
      tasks.flatMap(({ nodeId, status }) => (status.state > TaskState.RUNNING ? [] : nodeId)),
    );
    const { nodes } = await control.ListNodes({});
    return nodes.every((node) => !busy.has(node.id) || node.status.state === NodeStatusState.DOWN);
  };
  // A task first finishes its requests, and then has its grace period.
  const stopMs = 3 * TIMEOUT_MS + 1000 * (containerOf(spec).stopGracePeriod?.seconds ?? 0);
  const timeoutMs = Math.min(stopMs, deadlineMs - clock.nowMs());
  if (await until(cluster, { kinds: ['task'], serviceIds }, haveStopped, timeoutMs)) return;
  throw new ClientError(
    'failed',
    'its tasks still run, and a new service would write to their data; wait until they have stopped',
  );
}

/** Resolves when the allocator has taken the ports, by `holderKey`, from a service whose spec no longer has them. */
export async function portsHaveToBeFree(
  cluster: Cluster,
  serviceId: string,
  ports: readonly string[],
): Promise<void> {
  const keys = new Set(ports);
  const isFree = await until(cluster, { kinds: ['service'], serviceIds: [serviceId] }, async () => {
    const { service } = await cluster.control.GetService({ serviceId });
    return service === undefined || !heldPorts(service).some((port) => keys.has(holderKey(port)));
  });
  if (isFree) return;
  throw new ClientError('failed', `its old ports are still allocated after ${TIMEOUT_MS / 1000} s`);
}

/** Gives the replaced tasks of these services time to finish their requests. One on a lost node never reports its end. */
export async function letOldTasksDrain(
  cluster: Cluster,
  serviceIds: readonly string[],
  signal: AbortSignal,
): Promise<void> {
  const haveDrained = async (): Promise<boolean> => {
    signal.throwIfAborted();
    const { tasks } = await cluster.control.ListTasks({ filters: { serviceIds } });
    return !tasks.some(
      ({ nodeId, desiredState, status }) =>
        nodeId !== '' && desiredState > TaskState.RUNNING && status.state <= TaskState.RUNNING,
    );
  };
  await until(cluster, { kinds: ['task'], serviceIds }, haveDrained, 3 * TIMEOUT_MS);
}
