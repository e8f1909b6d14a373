/** Spans for people: `40 seconds`, `3 hours ago`. */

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
