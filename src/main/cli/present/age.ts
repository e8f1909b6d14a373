/** Spans for people: `about a minute`, `3 hours`. */
import { durationOf, durationText } from '../../../shared/model/time.ts';

const UNITS = [
  ['second', 1],
  ['minute', 60],
  ['hour', 3600],
  ['day', 86_400],
  ['week', 604_800],
  ['month', 2_592_000],
  ['year', 31_536_000],
] as const;

/** The span in its largest unit that fits twice, or once for seconds. */
export function ageText(ms: number): string {
  const seconds = Math.max(0, Math.floor(ms / 1000));
  if (seconds < 1) return 'less than a second';
  const [unit, size] = UNITS.findLast(([, each]) => seconds >= each * 2) ?? UNITS[0];
  const count = Math.floor(seconds / size);
  return `${count} ${unit}${count === 1 ? '' : 's'}`;
}

/** Clocks that are kept in sync differ by less. */
const CLOCK_SLACK_MS = 60_000;

/** Such as `3 hours ago`. A time from a clock that was ahead has no known age. */
export const agoText = (ageMs: number): string =>
  ageMs < -CLOCK_SLACK_MS ? 'dated in the future' : `${ageText(ageMs)} ago`;

const DAY_MS = 86_400_000;

/** For expiry dates, for which whole weeks or months are too coarse. */
export const daysText = (ms: number): string =>
  ms >= 2 * DAY_MS ? `${Math.round(ms / DAY_MS)} days` : ageText(ms);

/** As a flag or a file takes it: `30d`, `1h30m`. */
export const exactSpanText = (ms: number): string =>
  ms > 0 && ms % 86_400_000 === 0 ? `${ms / 86_400_000}d` : durationText(durationOf(ms));
