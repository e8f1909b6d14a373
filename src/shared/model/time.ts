/** Converts between protobuf's timestamps and durations (seconds and nanoseconds) and milliseconds. */
import type { Duration, Timestamp } from '../wire/gen/well-known.ts';

/** The wire form of a point in time given in milliseconds since 1970. */
export function timestampOf(ms: number): Timestamp {
  const seconds = Math.floor(ms / 1000);
  return { seconds, nanos: Math.round((ms - seconds * 1000) * 1_000_000) };
}

/** Milliseconds since 1970; 0 when there is no time. */
export function millisOf(time: Timestamp | undefined): number {
  return time === undefined ? 0 : time.seconds * 1000 + time.nanos / 1_000_000;
}

/**
 * The tolerated clock skew between managers. Within it, a new leader trusts stored times, so that no scheduled work
 * runs twice.
 */
export const CLOCKS_DIFFER_MS = 3 * 3_600_000;

/** Whether the stored time of a past event shows that a clock was ahead then, or is behind now. */
export const isInFuture = (atMs: number, nowMs: number): boolean => atMs > nowMs + CLOCKS_DIFFER_MS;

/** The wire form of a duration given in milliseconds, which may be negative. */
export function durationOf(ms: number): Duration {
  const seconds = Math.trunc(ms / 1000);
  return { seconds, nanos: Math.round((ms - seconds * 1000) * 1_000_000) };
}

/** The duration in milliseconds, or `missing` if it is undefined. */
export function durationMs(span: Duration | undefined, missing = 0): number {
  return span === undefined ? missing : span.seconds * 1000 + span.nanos / 1_000_000;
}

const SECOND = 1_000_000_000n;
const SMALL_UNITS = [
  ['ms', 1_000_000n],
  ['us', 1_000n],
] as const;

/** Formats a duration as Go does, `1h2m3.5s`, in the shortest form. */
export function durationText({ seconds, nanos }: Duration): string {
  const total = BigInt(seconds) * SECOND + BigInt(nanos);
  if (total === 0n) return '0s';
  const size = total < 0n ? -total : total;
  const sign = total < 0n ? '-' : '';
  if (size < SECOND) {
    const [unit, nanosOf] = SMALL_UNITS.find(([, each]) => size % each === 0n) ?? ['ns', 1n];
    return `${sign}${size / nanosOf}${unit}`;
  }
  const whole = size / SECOND;
  const [hours, minutes, rest] = [whole / 3600n, (whole / 60n) % 60n, whole % 60n];
  const fraction = String(size % SECOND)
    .padStart(9, '0')
    .replace(/0+$/, '');
  const last = `${rest}${fraction === '' ? '' : `.${fraction}`}`;
  const parts = [
    hours > 0n ? `${hours}h` : '',
    minutes > 0n ? `${minutes}m` : '',
    last === '0' ? '' : `${last}s`,
  ];
  return sign + parts.join('');
}

/** Nanoseconds since 1970. */
export const nanosOf = ({ seconds, nanos }: Timestamp): bigint =>
  BigInt(seconds) * 1_000_000_000n + BigInt(nanos);

/** ISO 8601, to the second. Rounded down, so that a volume's copy contains all writes before the time that is printed for it. */
export const secondText = (ms: number): string => new Date(ms).toISOString().replace(/\.\d+/, '');
