/** Waits until new services listen. No earlier task shows their ports, so any port counts (RLS31). */
import { RpcError } from '../../rpc/errors.ts';
import type { Cluster } from '../cluster.ts';
import type { StackLock } from './lock.ts';
import { resuming } from './resume.ts';
import type { PlannedService } from './steps.ts';

/** A service that listens on nothing after this long is no server. */
const WAIT_MS = 60_000;
const POLL_MS = 1000;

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
  const { clock, edge } = cluster;
  // Half, because the rest of the deploy needs time too.
  const endMs = clock.nowMs() + Math.min(WAIT_MS, timeoutMs / 2 || Infinity);
  let hasWaited = false;
  for (const { id: serviceId, name } of services) {
    const ask = () => edge.ListRouteChecks({ serviceId, onlyListening: true });
    try {
      for (let polls = 0; clock.nowMs() < endMs; polls += 1) {
        if (!(await resuming(cluster, ask, lock)).notListening) break;
        if (polls === 0) lock.onNote?.(`Waiting for ${name} to listen, for a minute at most`);
        hasWaited = true;
        await clock.sleep(POLL_MS, lock.signal);
        lock.signal.throwIfAborted();
      }
    } catch (error) {
      if (!(error instanceof RpcError)) throw error;
      lock.onNote?.(`Warning: cannot check whether ${name} listens: ${error.message}`);
    }
  }
  return hasWaited;
}
