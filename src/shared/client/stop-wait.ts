/** Waits until the tasks of stopped services have ended. */
import { isStopped } from '../model/stopped.ts';
import type { Task } from '../wire/gen/objects.ts';
import { TaskState } from '../wire/gen/types.ts';
import { Changes } from './changes.ts';
import type { Cluster } from './cluster.ts';
import type { Observation } from './rollout/convergence.ts';
import { ClientError } from './errors.ts';
import { observeServices } from './rollout/observe.ts';
import { isGone, Outage } from './outage.ts';
import type { RolloutOptions } from './rollout/rollout.ts';
import { unlessUnanswered } from './unanswered.ts';

/**
 * Tasks on a node that is down are not waited for: the node stops them when it returns.
 *
 * @throws ClientError `timeout`, `interrupted`, `unavailable`, or `failed` if a service is started meanwhile
 */
export async function waitUntilStopped(
  cluster: Cluster,
  serviceIds: readonly string[],
  { timeoutMs = 0, signal }: RolloutOptions = {},
): Promise<void> {
  const { clock } = cluster;
  const deadlineMs = timeoutMs > 0 ? clock.nowMs() + timeoutMs : Infinity;
  const leftMs = (): number => deadlineMs - clock.nowMs();
  const outage = new Outage(clock.nowMs, {
    givenUp: (why, seconds) =>
      `the stop is stored, but its progress is unknown: no manager has responded for ${seconds} s: ${why}`,
  });
  const isDone = async (): Promise<boolean> => {
    try {
      const busy = await unlessUnanswered(stillStopping(cluster, serviceIds), leftMs(), signal);
      if (busy.length > 0 && leftMs() <= 0) throw new ClientError('timeout', busy);
      outage.over();
      return busy.length === 0;
    } catch (error) {
      if (!isGone(error)) throw error;
      outage.goesOn(error, leftMs() <= 0);
      return false;
    }
  };
  try {
    using changes = await Changes.open(cluster, { kinds: ['task', 'node'], serviceIds }, signal);
    while (!(await isDone())) await changes.next(leftMs());
  } catch (error) {
    if (signal?.aborted !== true) throw error;
    const message = 'the wait was interrupted; the tasks continue to stop';
    throw new ClientError('interrupted', message, { cause: error });
  }
}

/** One line for each service that still has tasks. */
async function stillStopping({ control }: Cluster, ids: readonly string[]): Promise<string[]> {
  const lines: string[] = [];
  for await (const [, seen] of observeServices(control, ids)) {
    if (seen === undefined) continue;
    const { name } = seen.service.spec.annotations;
    if (!isStopped(seen.service.spec)) {
      throw new ClientError('failed', `service ${name} was started again during the wait`);
    }
    const count = seen.tasks.filter((task) => isAwaitedToStop(task, seen)).length;
    if (count > 0) lines.push(`service ${name} did not stop in time: ${count} of its tasks remain`);
  }
  return lines;
}

const isAwaitedToStop = ({ status, nodeId }: Task, { downNodes }: Observation): boolean =>
  status.state <= TaskState.RUNNING && !downNodes.has(nodeId);
