/** Checks a starting container between Docker's own checks, which begin only after a whole interval (DOC121). */
import { setTimeout as sleep } from 'node:timers/promises';
import { listenersOf, reachablePorts } from '../../../../shared/host/listening.ts';
import type { Inspected } from './named-container.ts';

const PAUSE_MS_MIN = 1000;
/** Of the container's age. */
const PAUSE_SHARE = 0.1;

/** False if that cannot be seen. */
export async function acceptsClients({ Id, State, HostConfig }: Inspected): Promise<boolean> {
  if (HostConfig.NetworkMode === 'host') return false;
  return reachablePorts((await listenersOf(Id, State.Pid)) ?? []).length > 0;
}

type EarlyCheck = {
  readonly startTimeoutMs: number;
  readonly ageMs: () => number;
  /** The time between Docker's checks at this age. */
  readonly intervalMs: (ageMs: number) => number;
  readonly listens: () => Promise<boolean>;
  readonly passes: () => Promise<boolean>;
};

/**
 * Resolves at the first success. The check waits for a port, because databases initialize themselves with a temporary
 * server that passes the usual checks, but that no client can reach. That wait ends at the start timeout, since a
 * worker never listens.
 */
export async function untilEarlySuccess(check: EarlyCheck, signal: AbortSignal): Promise<void> {
  for (let listens = false; ;) {
    const pauseMs = Math.max(PAUSE_MS_MIN, check.ageMs() * PAUSE_SHARE);
    await sleep(pauseMs, undefined, { signal });
    if (check.intervalMs(check.ageMs()) <= 2 * pauseMs) continue;
    const isDue = listens || check.ageMs() >= check.startTimeoutMs;
    if (isDue && (await check.passes())) return;
    listens ||= await check.listens();
  }
}
