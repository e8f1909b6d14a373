/**
 * Each test file's median time in seconds, as `npm run test-times` has recorded it. The times decide the order of the
 * files and what a quick run leaves out. They never decide whether a test passes.
 */
import TIMES from './times.json' with { type: 'json' };

export const RECORDED: Readonly<Record<string, number>> = TIMES;

/** A new file counts as instant, so that a quick run includes it. */
export const medianSeconds = (file: string): number => RECORDED[file] ?? 0;

/** A quick run leaves out the unit test files that take this long. */
export const SLOW_SECONDS = 1;

export const isSlow = (file: string): boolean => medianSeconds(file) >= SLOW_SECONDS;
