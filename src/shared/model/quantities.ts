/** The grammars of every duration and size that a user types. Each parser returns undefined for other text. */

const NANOS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n,
  μs: 1_000n,
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
  d: 86_400_000_000_000n,
};
const PART = /(?=\.?\d)(\d*)(?:\.(\d*))?(ns|us|µs|μs|ms|s|m|h|d)/gy;

/** Go's durations, and days: `1d12h`, `1m3.5s`, `-2s`. `0` needs no unit. */
export function parseNanos(text: string): bigint | undefined {
  const parts = text.replace(/^[+-]/, '');
  if (parts === '0') return 0n;
  let [nanos, length] = [0n, 0];
  for (const [part, whole = '', fraction = '', unit = ''] of parts.matchAll(PART)) {
    const digits = fraction.slice(0, 18);
    nanos += (BigInt(whole + digits) * (NANOS[unit] ?? 1n)) / 10n ** BigInt(digits.length);
    length += part.length;
  }
  if (length === 0 || length < parts.length) return undefined;
  return text.startsWith('-') ? -nanos : nanos;
}

/** Whole milliseconds from 0 to `maxMs`. The default is 24 days, because a timer cannot wait much longer. */
export function parseTimerMs(text: string, maxMs = 24 * 86_400_000): number | undefined {
  const ms = Number(parseNanos(text)) / 1e6;
  return ms >= 0 && ms <= maxMs ? Math.round(ms) : undefined;
}

/** `512m`, `1.5g`, `64MiB`, or a number of bytes. All units are powers of 1024. */
export function parseBytes(text: string): number | undefined {
  const [, digits, unit] = /^(\d+(?:\.\d+)?)\s?([kmgtp])?(?:i?b)?$/i.exec(text) ?? [];
  const power = unit === undefined ? 0 : 'kmgtp'.indexOf(unit.toLowerCase()) + 1;
  const bytes = Math.floor(Number(digits) * 1024 ** power);
  return Number.isSafeInteger(bytes) ? bytes : undefined;
}
