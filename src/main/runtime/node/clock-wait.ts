/** A node that starts before its host's clock is set waits for the clock (NODE32). */
import { setTimeout as sleep } from 'node:timers/promises';
import type { Log } from '../../log.ts';

const POLL_MS = 1000;

const iso = (ms: number): string => new Date(ms).toISOString();

/** The node's certificates are intact, but the validity of its CA starts after the time on this host's clock. */
export class ClockBehindError extends Error {
  override readonly name = 'ClockBehindError';
  readonly validFromMs: number;

  constructor(nowMs: number, validFromMs: number) {
    super(
      `this host's clock reads ${iso(nowMs)}, but the cluster's CA is valid only from ${iso(validFromMs)}`,
    );
    this.validFromMs = validFromMs;
  }
}

export type ClockWait = {
  readonly nowMs: () => number;
  readonly log: Log;
  readonly signal: AbortSignal;
};

/** Resolves when the clock has reached the CA's start. @throws the signal's reason */
export async function waitForClock(
  { message, validFromMs }: ClockBehindError,
  { nowMs, log, signal }: ClockWait,
): Promise<void> {
  log.warn({}, `${message}; waiting until the clock is set (check NTP)`);
  while (nowMs() < validFromMs) {
    await sleep(POLL_MS, undefined, { signal }).catch(() => signal.throwIfAborted());
  }
  log.info({ clock: iso(nowMs()) }, "this host's clock has caught up; starting");
}
