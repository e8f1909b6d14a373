/** Checks that the shop is never down for long while `service ps` shows that all is well. */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Customers } from './customers.ts';

/** The shop counts as down after this long without an acknowledged order. */
const DOWN_AFTER_MS = 3000;
const POLL_MS = 2000;

/** The fields of `service ps --format json` that the tests read. */
export type TaskRow = {
  readonly name: string;
  readonly service: string;
  readonly node: string | null;
  readonly nodeState: string | null;
  readonly desiredState: string;
  readonly state: string;
  readonly error: string;
  readonly containerId: string | null;
};

export const isServing = (task: TaskRow): boolean =>
  task.desiredState === 'running' &&
  task.state === 'running' &&
  task.nodeState === 'ready' &&
  task.error === '';

const isCurrent = ({ desiredState }: TaskRow): boolean =>
  desiredState === 'running' || desiredState === 'ready';

/**
 * The reasons for an outage that the rows give. Only a service without any serving task explains one, and
 * only by a task that is starting, has an error, or is on a node that is down. Orders do not need Redis.
 */
export function reasonsIn(tasks: readonly TaskRow[]): string[] {
  return [...Map.groupBy(tasks, ({ service }) => service).values()]
    .filter((rows) => rows[0]?.service !== 'shop_redis')
    .filter((rows) => !rows.some(isServing))
    .flatMap((rows) => rows.filter(isCurrent))
    .filter(
      ({ state, error, nodeState }) => state === 'starting' || error !== '' || nodeState === 'down',
    )
    .map(({ name, state, node, nodeState, error }) =>
      `${name} is ${state} on ${node ?? 'no node'} (${nodeState ?? 'unassigned'}) ${error}`.trim(),
    );
}

export type Outages = {
  /** The longest time without an acknowledged order. */
  longestMs: number;
  /** The longest time for which the shop was down and `service ps` gave no reason. */
  unexplainedMs: number;
  readonly reasons: Set<string>;
};

/** Runs `action`, and polls `service ps` whenever the shop is down meanwhile. */
export async function watchOutages(
  customers: Customers,
  servicePs: () => Promise<readonly TaskRow[]>,
  action: () => Promise<void>,
): Promise<Outages> {
  const outages: Outages = { longestMs: 0, unexplainedMs: 0, reasons: new Set() };
  const done = new AbortController();
  const watch = async (): Promise<void> => {
    let explainedMs = 0;
    for (; !done.signal.aborted; await sleep(POLL_MS)) {
      // Read the clock first, so that a slow command does not count against the cluster.
      const nowMs = performance.now();
      const downSinceMs = customers.lastAcknowledgedMs;
      if (nowMs - downSinceMs < DOWN_AFTER_MS) continue;
      outages.longestMs = Math.max(outages.longestMs, nowMs - downSinceMs);
      // A manager that does not answer gives no reason.
      const reasons = await servicePs().then(reasonsIn, () => []);
      for (const reason of reasons) outages.reasons.add(reason);
      if (reasons.length > 0) explainedMs = performance.now();
      const unexplainedMs = nowMs - Math.max(downSinceMs, explainedMs);
      outages.unexplainedMs = Math.max(outages.unexplainedMs, unexplainedMs);
    }
  };
  await Promise.all([watch(), action().finally(() => done.abort())]);
  return outages;
}
