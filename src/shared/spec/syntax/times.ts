/** Points in time in flags. */
import { SyntaxProblem } from './problem.ts';
import { durationMsOf } from './quantities.ts';

/** Milliseconds since 1970 of `2026-01-31T10:00:00Z`, or of a duration before now, such as `10m`. */
export function timeMsOf(text: string, nowMs: number): number {
  if (/^\d{4}-/.test(text)) {
    const ms = Date.parse(text);
    if (Number.isFinite(ms)) return ms;
  } else if (/^[\d.]+[a-zµμ]/.test(text)) return nowMs - durationMsOf(text);
  throw new SyntaxProblem(
    `"${text}" is not a time; use a duration such as 10m or a timestamp such as 2026-01-31T10:00:00Z`,
  );
}
