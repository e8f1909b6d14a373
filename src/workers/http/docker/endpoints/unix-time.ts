/** The `since` and `until` parameters: seconds since 1970, with an optional fraction. */
import type { Timestamp } from '../../../../shared/wire/gen/well-known.ts';
import { ApiError } from '../errors.ts';

const SECOND = 1_000_000_000n;

/**
 * Nanoseconds since 1970, or undefined for an empty text.
 *
 * @throws ApiError with the status and text of a Docker Engine, after `prefix`
 */
export function parseUnixTime(text: string, prefix = ''): bigint | undefined {
  if (text === '') return undefined;
  const [, seconds, fraction = ''] = /^([+-]?\d{1,12})(?:\.(\d+))?$/.exec(text) ?? [];
  if (seconds === undefined) {
    const quoted = JSON.stringify(text.slice(0, 100));
    throw new ApiError(500, `${prefix}strconv.ParseInt: parsing ${quoted}: invalid syntax`);
  }
  const nanos = BigInt(seconds) * SECOND + BigInt(fraction.slice(0, 9).padEnd(9, '0'));
  return nanos < 0n ? 0n : nanos;
}

export const formatUnixTime = (nanos: bigint): string =>
  `${nanos / SECOND}.${String(nanos % SECOND).padStart(9, '0')}`;

export const timestampAt = (nanos: bigint): Timestamp => ({
  seconds: Number(nanos / SECOND),
  nanos: Number(nanos % SECOND),
});
