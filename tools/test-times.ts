/**
 * `npm run test-times` writes each test file's median time to `test-runner/times.json`, from the passing runs in this
 * checkout's history. A file that has not run here keeps its time.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { HISTORY, readHistory } from './test-runner/history.ts';
import { LONG_FILES } from './test-runner/long-files.ts';
import { testFiles } from './test-runner/stages.ts';
import { RECORDED } from './test-runner/times.ts';

// A file that CI runs is timed without its long tests.
const runs = Map.groupBy(
  readHistory().filter(({ file, passed, long }) => passed && (!long || LONG_FILES.has(file))),
  ({ file }) => file,
);

if (runs.size === 0) {
  console.error(`cannot record the times: ${HISTORY} has no run; run "npm test -- --ci" first`);
  process.exit(1);
}

function secondsOf(file: string): number | undefined {
  const times = (runs.get(file) ?? []).map(({ ms }) => ms).toSorted((a, b) => a - b);
  const median = times[Math.floor(times.length / 2)];
  // Rounded, so that a review shows growth and little noise.
  return median === undefined ? RECORDED[file] : Math.round(median / 100) / 10;
}

const table = Object.fromEntries(testFiles().map((file) => [file, secondsOf(file)]));
writeFileSync(
  join(import.meta.dirname, 'test-runner/times.json'),
  `${JSON.stringify(table, undefined, 2)}\n`,
);
console.log(`Recorded the times of ${runs.size} files`);
