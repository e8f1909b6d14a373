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
  readonly nodeMessage: string | null;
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

/** Why a current task does not serve, if its row or that of its predecessor shows it. */
function reasonOf(task: TaskRow, previous: TaskRow | undefined): string | undefined {
  if (task.error !== '') return task.error;
  if (task.nodeState === 'down') return 'node down';
  const { nodeMessage } = task;
  if (nodeMessage !== null && /engine is down|restarting/i.test(nodeMessage)) return nodeMessage;
  if (task.state === 'starting') return 'not healthy yet';
  const isInRestartDelay = task.desiredState === 'ready' && previous?.name === task.name;
  return isInRestartDelay && previous.error !== '' ? `after ${previous.error}` : undefined;
}

/**
 * The reasons for an outage that the rows give. Only a service without any serving task explains one, and
 * Redis never does, because orders do not need it. Rows of a slot are listed newest first.
 */
export function reasonsIn(tasks: readonly TaskRow[]): string[] {
  const serving = new Set(tasks.filter(isServing).map(({ service }) => service));
  return tasks.flatMap((task, index) => {
    if (task.service === 'shop_redis' || serving.has(task.service) || !isCurrent(task)) return [];
    const reason = reasonOf(task, tasks[index + 1]);
    return reason === undefined ? [] : [`${task.name} is ${task.state}: ${reason}`];
  });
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
