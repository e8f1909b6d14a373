/** Spans for people: `about a minute`, `3 hours`. */
import { ageText } from '../../../shared/client/text/age-text.ts';
import { durationOf, durationText } from '../../../shared/model/time.ts';

export { ageText, agoText } from '../../../shared/client/text/age-text.ts';

const DAY_MS = 86_400_000;

/** For expiry dates, for which whole weeks or months are too coarse. */
export const daysText = (ms: number): string =>
  ms >= 2 * DAY_MS ? `${Math.round(ms / DAY_MS)} days` : ageText(ms);

/** As a flag or a file takes it: `30d`, `1h30m`. */
export const exactSpanText = (ms: number): string =>
  ms > 0 && ms % 86_400_000 === 0 ? `${ms / 86_400_000}d` : durationText(durationOf(ms));
