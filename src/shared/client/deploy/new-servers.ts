/** Waits until new services listen. No earlier task shows their ports, so any port counts (RLS31). */
import { RpcError } from '../../rpc/errors.ts';
import { TaskState } from '../../wire/gen/types.ts';
import type { Cluster } from '../cluster.ts';
import { ClientError } from '../errors.ts';
import type { StackLock } from './lock.ts';
import { resuming } from './resume.ts';
import type { PlannedService } from './steps.ts';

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

/** Each of its tasks may run long enough to count as converged. */
async function requireNoCrash(
  cluster: Cluster,
  lock: StackLock,
  { id, name }: PlannedService,
): Promise<void> {
  const list = () => cluster.control.ListTasks({ filters: { serviceIds: [id] } });
  const { tasks } = await resuming(cluster, list, lock);
  const failed = tasks.find(({ status }) => status.state === TaskState.FAILED);
  if (failed !== undefined)
    throw new ClientError(
      'failed',
      `service ${name} has failed before it listened: ${failed.status.err}`,
    );
}

/**
 * Returns whether it had to wait.
 * @param timeoutMs 0 for no limit of the deploy's own
 */
export async function awaitListening(
  cluster: Cluster,
  lock: StackLock,
  services: readonly PlannedService[],
  timeoutMs: number,
): Promise<boolean> {
  const { clock } = cluster;
  // Half, because the rest of the deploy needs time too.
  const endMs = clock.nowMs() + Math.min(WAIT_MS, timeoutMs / 2 || Infinity);
  let hasWaited = false;
  for (const service of services) {
    for (let polls = 0; await isSilent(cluster, lock, service); polls += 1) {
      if (clock.nowMs() >= endMs) {
        await requireNoCrash(cluster, lock, service);
        break;
      }
      if (polls === 0) lock.onNote?.(`Waiting for ${service.name} to listen, for a minute at most`);
      hasWaited = true;
      await clock.sleep(POLL_MS, lock.signal);
      lock.signal.throwIfAborted();
    }
  }
  return hasWaited;
}
