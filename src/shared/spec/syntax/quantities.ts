/** Durations, sizes and CPUs in flags and files. Each function throws a SyntaxProblem that names the value. */
import { parseBytes, parseNanos } from '../../model/quantities.ts';
import type { Duration } from '../../wire/gen/well-known.ts';
import { notA, SyntaxProblem } from './problem.ts';

function nanosOf(text: string, max: bigint): bigint {
  const nanos = parseNanos(text);
  if (nanos === undefined || nanos > max) throw notA(text, 'a duration', '10s, 1m30s or 500ms');
  if (nanos < 0n) throw new SyntaxProblem(`"${text}" is negative; use a duration of 0s or more`);
  return nanos;
}

/** For a spec, which SwarmKit limits to 63 bits of nanoseconds, or about 292 years. */
export function durationOf(text: string): Duration {
  const nanos = nanosOf(text, (1n << 63n) - 1n);
  return { seconds: Number(nanos / 1_000_000_000n), nanos: Number(nanos % 1_000_000_000n) };
}

export const durationMsOf = (text: string): number =>
  Number(nanosOf(text, 1n << 67n) / 1000n) / 1000;

export function bytesOf(text: string): number {
  const bytes = parseBytes(text);
  if (bytes === undefined) throw notA(text, 'a size', '64m, 1.5g or 1048576');
  return bytes;
}

const NANO = 9;

/** CPUs as a decimal number, exact to a billionth. */
export function nanoCpusOf(text: string): number {
  const match = /^(\d{1,6})?(?:\.(\d{1,9}))?$/.exec(text);
  if (match === null || (match[1] ?? match[2]) === undefined) {
    throw notA(text, 'a number of CPUs', '0.5 or 2');
  }
  return Number(match[1] ?? 0) * 1e9 + Number((match[2] ?? '').padEnd(NANO, '0'));
}
