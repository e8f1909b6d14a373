/** Puts part of a test file into the long stage, which CI leaves out. See docs/contributing/testing.md. */
import { test } from 'node:test';
import { isRequested } from '../../tools/test-runner/long-files.ts';

/** False only under a plain `npm test` and `npm test -- --ci`. */
export const RUNS_LONG: boolean =
  process.env['SKEIN_TEST_LONG'] !== '0' || isRequested(process.argv[1] ?? '');

/** Like `test`. CI does not define the test at all, because a skipped one would fail the run. */
export function longTest(
  title: string,
  ...rest: [test.TestFn] | [test.TestOptions, test.TestFn]
): void {
  const [options, body] = rest.length === 1 ? [{}, ...rest] : rest;
  if (RUNS_LONG) test(title, options, body);
}
