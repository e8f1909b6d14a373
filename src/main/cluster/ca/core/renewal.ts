/** When a node renews its certificate: pure arithmetic over the given time. */
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import type { Env } from '../../../../shared/kit/env.ts';

const MINUTE_MS = 60_000;

export const RENEWAL_LIMITS = {
  /** Renewal happens between these percentages of a certificate's lifetime. */
  fromPercent: 50,
  toPercent: 80,
  retry: { firstMs: 5000, maxMs: 3_600_000 },
  /** A forced renewal waits this long for the certificate status to reach every manager. */
  forcedDelayMs: 500,
} as const;

type Life = { readonly notBeforeMs: number; readonly notAfterMs: number };

/** Milliseconds from now until the certificate should be renewed: a random whole minute, or 0. */
export function renewalDelayMs(life: Life, env: Env): number {
  const minutes = Math.floor((life.notAfterMs - life.notBeforeMs) / MINUTE_MS);
  const from = Math.floor((minutes * RENEWAL_LIMITS.fromPercent) / 100);
  const to = Math.floor((minutes * RENEWAL_LIMITS.toPercent) / 100);
  const at = life.notBeforeMs + (from + env.randBelow(Math.max(1, to - from))) * MINUTE_MS;
  return Math.max(0, at - env.nowMs());
}

/** How long to wait after `failures` failed attempts in a row (1 or more). */
export const renewalRetryMs = (failures: number): number =>
  backoffMs(RENEWAL_LIMITS.retry, failures - 1);
