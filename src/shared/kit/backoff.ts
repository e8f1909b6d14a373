import type { Env } from './env.ts';

export interface BackoffLimits {
  /** The delay before the first retry. */
  readonly firstMs: number;
  readonly maxMs: number;
}

/**
 * Exponential backoff: `firstMs`, doubled for each earlier retry, and at most `maxMs`.
 * With `randBelow` the delay is random below that value (full jitter), from exactly one draw.
 */
export function backoffMs(
  { firstMs, maxMs }: BackoffLimits,
  retries: number,
  randBelow?: Env['randBelow'],
): number {
  // The exponent is limited because 0 * Infinity is NaN.
  const boundMs = Math.min(firstMs * 2 ** Math.min(retries, 64), maxMs);
  return randBelow === undefined ? boundMs : randBelow(boundMs);
}
