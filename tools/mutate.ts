/** `npm run mutate` lists the mistakes in a branch's changed lines that no test catches. See docs/contributing/testing.md. */
import { hash } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type Mistake, mistakesIn } from './mutate/mistakes.ts';
import { type Run, runTest } from './mutate/run-test.ts';
import { changedLines } from './test-runner/changed-paths.ts';
import { importDistances, importersAmong } from './test-runner/changed.ts';
import { planOf, ROOT, testFiles } from './test-runner/stages.ts';
import { medianSeconds } from './test-runner/times.ts';

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

function orRefuse<T>(what: string, work: () => T): T {
  try {
    return work();
  } catch (error) {
    refuse(`cannot mutate ${what}: ${Error.isError(error) ? error.message : String(error)}`);
  }
}

const text = { type: 'string' } as const;
const options = { base: text, seconds: text, jobs: text, seed: text };
const { values, positionals } = orRefuse('code', () =>
  parseArgs({ options, allowPositionals: true }),
);
const { base, seconds = '300', jobs = `${availableParallelism()}`, seed = '1' } = values;
for (const [flag, word] of Object.entries({ seconds, jobs }))
  if (!/^[1-9]\d{0,5}$/.test(word))
    refuse(`cannot use "${word}" for --${flag}: expected a positive whole number`);
// npm runs scripts in the repository's root, and INIT_CWD is where the user typed the command.
const paths = positionals.map((path) => resolve(process.env['INIT_CWD'] ?? '.', path));
for (const path of paths) if (!existsSync(path)) refuse(`cannot mutate ${path}: it does not exist`);
process.chdir(ROOT);

const interrupt = new AbortController();
for (const name of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(name, () => interrupt.abort());
const signal = AbortSignal.any([interrupt.signal, AbortSignal.timeout(Number(seconds) * 1000)]);

const isWanted = (file: string): boolean =>
  /^src\/.*\.ts$/.test(file) &&
  !/\/(?:testing|gen)\/|\.(?:test|d)\.ts$/.test(file) &&
  (paths.length === 0 || paths.some((path) => !relative(path, file).startsWith('..')));

const changed = orRefuse('code', () => changedLines(base));
const tests = planOf(['--ci', 'unit', 'sim'], testFiles()).flatMap(({ files }) => files);
const importers = importersAmong(['{src,test}/**/*.ts']);

const rulesIn = (file: string) => new Set(readFileSync(file, 'utf8').match(/\b[A-Z]{3,}\d+\b/g));
const rulesByTest = new Map(tests.map((test) => [test, rulesIn(test)]));

/** The tests that import a file. Those come first that are near, fast, changed, or about a rule that it cites. */
function testsOf(file: string): string[] {
  const [distances, rules] = [importDistances([file], importers), rulesIn(file)];
  const cost = (test: string): number =>
    (medianSeconds(test) + 1) *
    (changed.has(test) ? 1 : 4) *
    (rulesByTest.get(test)?.isDisjointFrom(rules) ? 16 : 1) *
    ((distances.get(test) ?? 0) + relative(file, dirname(test)).split('../').length) ** 2;
  return tests.filter((test) => distances.has(test)).toSorted((a, b) => cost(a) - cost(b));
}

/** `untried` has the tests that could still catch the mistake. */
type Trial = Mistake & { file: string; untried: Set<string>; runs: number; outcome?: Outcome };
type Outcome = 'caught' | 'survived' | 'not reached';

const shuffled = <T>(items: readonly T[], key: (item: T) => string): T[] =>
  items.toSorted((a, b) => hash('sha1', seed + key(a)).localeCompare(hash('sha1', seed + key(b))));

const probedFiles = new Map<string, string>();
/** Each file's first mistake, then each file's second, and so on. */
const rounds: Trial[][] = [];
for (const file of shuffled([...changed.keys()].filter(isWanted), String)) {
  const own = testsOf(file);
  const { mistakes, probed } = orRefuse(file, () => mistakesIn(file, changed.get(file) ?? []));
  probedFiles.set(file, probed);
  for (const [round, mistake] of shuffled(mistakes, ({ diff }) => diff).entries())
    (rounds[round] ??= []).push({ ...mistake, file, untried: new Set(own), runs: 0 });
}
const trials = rounds.flat();
if (trials.length === 0) console.log(`No line to mutate has changed since ${base ?? 'main'}`);

/** Each test's run without a mistake, which shows what it executes. */
const baselines = new Map<string, Promise<Run>>();
async function baselineOf(test: string): Promise<Run> {
  const run = await runTest(test, probedFiles, 30_000 + 10_000 * medianSeconds(test), signal);
  if (!run.hasPassed) console.log(`Not using ${test}, which fails without a mistake`);
  return run;
}

/** Tries the next `width` tests, and those further on that have a baseline, with at most `width` runs in all. */
async function attempt(trial: Trial, width: number): Promise<void> {
  for (const [index, test] of [...trial.untried].entries()) {
    if (trial.outcome === 'caught' || trial.runs >= width) return;
    if (index >= width && !baselines.has(test)) continue;
    const { hasPassed, ms, records } = await baselines.getOrInsertComputed(test, baselineOf);
    if (hasPassed && records.has(trial.records.affected)) {
      const run = await runTest(test, [[trial.file, trial.code()]], 3000 + 4 * ms, signal);
      trial.outcome = run.hasPassed ? 'survived' : 'caught';
      trial.runs++;
    } else if (hasPassed && records.has(trial.records.reached)) trial.outcome = 'survived';
    trial.untried.delete(test);
  }
  trial.outcome ??= 'not reached';
}

console.log(`Trying ${trials.length} mistakes for at most ${seconds} s, with the seed ${seed}`);
for (const width of [2, 8, 32, Infinity]) {
  const queue = trials.values();
  const work = async (): Promise<void> => {
    for (const trial of queue) if (!signal.aborted) await attempt(trial, width);
  };
  for (const job of await Promise.allSettled(Array.from({ length: Number(jobs) }, work)))
    if (job.status === 'rejected' && job.reason !== signal.reason) throw job.reason;
}

const verdictOf = ({ outcome, untried }: Trial): string =>
  outcome && outcome !== 'caught' && untried.size > 0
    ? `${outcome} so far`
    : (outcome ?? 'not tried');
trials.sort((a, b) => a.file.localeCompare(b.file) || a.line - b.line);
const groups = Map.groupBy(trials, verdictOf);
const LISTED = ['survived', 'survived so far', 'not reached', 'not reached so far'];
for (const verdict of LISTED.toReversed())
  for (const { file, line, diff } of groups.get(verdict) ?? [])
    console.log(`\n${file}:${line}: ${verdict}\n${diff}`);
const count = (verdict: string): string => `${groups.get(verdict)?.length ?? 0} ${verdict}`;
console.log(`\n${['caught', ...LISTED, 'not tried'].map(count).join(', ')}`);
if (interrupt.signal.aborted) process.exitCode = 130;
