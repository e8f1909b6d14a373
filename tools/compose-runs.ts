/**
 * `npm run compose-runs -- --count 200` runs generated projects under Docker Compose and on three Skein nodes, and
 * prints each difference that the deploy did not announce. See test/compose/README.md.
 */
import { parseArgs } from 'node:util';
import { compareRuns, type Outcome, reportOf, whyNoRuns } from '../test/compose/running/seeds.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    count: { type: 'string', default: '20' },
    from: { type: 'string', default: '1' },
    jobs: { type: 'string', default: '8' },
    keep: { type: 'string' },
    cache: { type: 'string' },
    'self-test': { type: 'boolean', default: false },
  },
});
const [from, count, jobs] = [Number(values.from), Number(values.count), Number(values.jobs)];
const named = positionals.map(Number);
if (![from, count, jobs, ...named].every((number) => Number.isSafeInteger(number) && number > 0))
  throw new Error('seeds, --from, --count and --jobs are positive whole numbers');
const obstacle = whyNoRuns();
if (obstacle !== undefined) throw new Error(`cannot run the projects: ${obstacle}`);

const seeds =
  named.length > 0 ? [...new Set(named)] : Array.from({ length: count }, (_, at) => from + at);
const outcomes: Outcome[] = [];
const { keep, cache, 'self-test': isSelfTest } = values;
await compareRuns({ seeds, jobs, keep, cache, isSelfTest }, (outcome) => {
  outcomes.push(outcome);
  console.log(reportOf(outcome));
});

function printTally(title: string, wordsOf: (outcome: Outcome) => readonly string[]): void {
  const groups = Map.groupBy(outcomes.flatMap(wordsOf).toSorted(), (word) => word);
  if (groups.size > 0) console.log(`\n${title}`);
  for (const [word, { length }] of groups) console.log(`${String(length).padStart(5)}  ${word}`);
}
printTally('Seeds with each feature', ({ features }) => features);
printTally('Seeds with an announced difference', ({ excused }) => excused);
printTally('Seeds with a refusal', ({ refused }) => (refused === undefined ? [] : [refused]));

const failed = outcomes.filter(({ failures }) => failures.length > 0).map(({ seed }) => seed);
console.log(`\n${seeds.length - failed.length} of ${seeds.length} seeds passed`);
if (failed.length > 0) {
  console.log(`Failed: ${failed.toSorted((a, b) => a - b).join(' ')}`);
  process.exitCode = 1;
}
