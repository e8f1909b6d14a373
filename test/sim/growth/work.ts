/**
 * Counts the work of the product's code with V8's block coverage, so the product has no counters. Loops inside
 * built-ins, such as `includes` or the copy of an array, are not seen.
 */
import { Session } from 'node:inspector/promises';
import { setFlagsFromString } from 'node:v8';
import { add, type Work } from './counts.ts';

const SOURCE = new URL('../../../src/', import.meta.url).href;
/** The virtual time and the random numbers use the product's code too. */
const OF_THE_TEST = /\/testing\/|\/kit\/(agenda|random)\.ts$/;

// V8 leaves optimized functions out of its reports.
for (const flag of ['--no-maglev', '--no-turbofan']) setFlagsFromString(flag);

const session = new Session();
session.connect();
await session.post('Profiler.enable');
// V8 counts the blocks only of code that is compiled after this.
await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });

/** For each function, how often its busiest block has run since the last call. A file's callbacks count together. */
export async function takeWork(): Promise<Work> {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const work: Work = new Map();
  for (const { url, functions } of result) {
    if (!url.startsWith(SOURCE) || OF_THE_TEST.test(url)) continue;
    for (const { functionName, ranges } of functions) {
      const name = `${url.slice(SOURCE.length)} ${functionName || '(callbacks)'}`;
      add(work, name, Math.max(...ranges.map(({ count }) => count)));
    }
  }
  return work;
}
