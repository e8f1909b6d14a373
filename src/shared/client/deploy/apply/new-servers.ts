/** Waits until new services listen and have survived their monitor period. No earlier task shows their ports, so any port counts (RLS31, RLS35). */
import { MONITOR_MS } from '../../../model/services/monitor.ts';
import { wasInterrupted } from '../../../model/tasks/task-cause.ts';
import { durationMs } from '../../../model/time.ts';
import { RpcError } from '../../../rpc/errors.ts';
import type { Task } from '../../../wire/gen/objects.ts';
import { TaskState } from '../../../wire/gen/types.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import type { StackLock } from './lock.ts';
import { resuming } from './resume.ts';
import type { PlannedService } from '../steps.ts';

/** A service that listens on nothing after this long is no server. */
const WAIT_MS = 60_000;
const POLL_MS = 1000;

async function isSilent(
  cluster: Cluster,
  lock: StackLock,
  { id, name }: PlannedService,
): Promise<boolean> {
  const ask = () => cluster.edge.ListRouteChecks({ serviceId: id, onlyListening: true });
  try {
    return (await resuming(cluster, ask, lock)).notListening;
  } catch (error) {
    if (!(error instanceof RpcError)) throw error;
    lock.onNote?.(`Warning: cannot check whether ${name} listens: ${error.message}`);
    return false;
  }
}

async function readCrashes(
  cluster: Cluster,
  lock: StackLock,
  { id }: PlannedService,
): Promise<Task[]> {
  const list = () => cluster.control.ListTasks({ filters: { serviceIds: [id] } });
  const { tasks } = await resuming(cluster, list, lock);
  return tasks.filter(({ status }) => status.state === TaskState.FAILED && !wasInterrupted(status));
}

/** @param timeoutMs 0 for no limit of the deploy's own */
export async function awaitServers(
  cluster: Cluster,
  lock: StackLock,
  services: readonly PlannedService[],
  timeoutMs: number,
): Promise<void> {
  const { clock, control } = cluster;
  // Half, because the rest of the deploy needs time too.
  const limitMs = timeoutMs / 2 || Infinity;
  const endMs = clock.nowMs() + Math.min(WAIT_MS, limitMs);
  const sleep = async (ms: number): Promise<void> => {
    await clock.sleep(ms, lock.signal);
    lock.signal.throwIfAborted();
  };
  const listens = async (service: PlannedService): Promise<boolean> => {
    for (let polls = 0; await isSilent(cluster, lock, service); polls += 1) {
      if (clock.nowMs() >= endMs) return false;
      if (polls === 0) lock.onNote?.(`Waiting for ${service.name} to listen, for a minute at most`);
      await sleep(POLL_MS);
    }
    return true;
  };
  const excused = new Set<string>();
  let monitorMs = 0;
  for (const each of services) {
    if (!(await listens(each))) continue;
    for (const { id } of await readCrashes(cluster, lock, each)) excused.add(id);
    const { service } = await resuming(
      cluster,
      () => control.GetService({ serviceId: each.id }),
      lock,
    );
    monitorMs = Math.max(monitorMs, durationMs(service?.spec.update?.monitor, MONITOR_MS));
  }
  await sleep(Math.min(monitorMs, limitMs / 2));
  for (const each of services) {
    const crash = (await readCrashes(cluster, lock, each)).find(({ id }) => !excused.has(id));
    if (crash === undefined) continue;
    const text = `service ${each.name} has failed before it got its clients: ${crash.status.err}`;
    throw new ClientError('failed', text);
  }
}
