/**
 * The benchmarks' command line. Each benchmark runs in its own process, so that none is affected by
 * another's heap.
 */
import { spawnSync } from 'node:child_process';
import { appendFileSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import type { Size } from './kit/bench.ts';
import { CannotRun } from './kit/cannot-run.ts';
import { readLines, type Line } from './kit/lines.ts';
import { BENCHES } from './kit/list.ts';
import { report } from './kit/report.ts';
import { openSession } from './kit/session.ts';

const USAGE = `Usage:
  npm run bench                            the benchmark "headline"
  npm run bench -- list                    the benchmarks and what each measures
  npm run bench -- NAME [ARGS] [-- FLAGS]  one benchmark; its own flags follow a second "--"
  npm run bench -- all                     all of them, with a report
  npm run bench -- report FILE             a Markdown report from JSON lines

  --full       all sizes
  --tiny       only checks that a benchmark runs
  --verbose    prints every figure and its goal, beside the table
  --json FILE  appends the results as JSON lines
  --out DIR    the report's directory

bench/README.md explains the flags and the figures.
`;

const OPTIONS = {
  help: { type: 'boolean', short: 'h', default: false },
  full: { type: 'boolean', default: false },
  tiny: { type: 'boolean', default: false },
  verbose: { type: 'boolean', default: false },
  json: { type: 'string' },
  out: { type: 'string', default: 'bench-results' },
  /** These flags are passed on to the benchmark as arguments. */
  minutes: { type: 'string' },
  binary: { type: 'string' },
  subjects: { type: 'string' },
  rows: { type: 'string' },
  rounds: { type: 'string' },
  /** Internal: runs the benchmark in this process instead of a child process. */
  here: { type: 'boolean', default: false },
} as const;

function parseCommandLine() {
  const config = { allowPositionals: true, options: OPTIONS } as const;
  try {
    return { ...parseArgs(config), mistake: undefined };
  } catch (error) {
    if (!(error instanceof TypeError)) throw error;
    return { ...parseArgs({ ...config, args: [] }), mistake: error.message };
  }
}

const { values, positionals, mistake } = parseCommandLine();
const size: Size = values.tiny ? 'tiny' : values.full ? 'full' : 'short';
const [name = size === 'short' ? 'headline' : 'all', ...args] = positionals;
for (const flag of ['minutes', 'binary', 'subjects', 'rows', 'rounds'] as const) {
  if (values[flag] !== undefined) args.push(`--${flag}=${values[flag]}`);
}

async function list(): Promise<number> {
  for (const [bench, load] of Object.entries(BENCHES)) {
    process.stdout.write(`${bench.padEnd(10)} ${(await load()).bench.about}\n`);
  }
  return 0;
}

async function runHere(bench: string): Promise<number> {
  const load = BENCHES[bench];
  if (load === undefined) throw new Error(`no such benchmark: ${bench}`);
  const { run, hasTable = false } = (await load()).bench;
  const printsFigures = !hasTable || values.verbose || args.includes('--detail');
  const session = openSession({ bench, size, args, json: values.json, printsFigures });
  try {
    await run(session);
    return Number(process.exitCode ?? 0);
  } catch (error) {
    if (!(error instanceof CannotRun)) throw error;
    process.stderr.write(`cannot run the ${bench} benchmark: ${error.message}\n`);
    return 2;
  }
}

const ignore = (): void => undefined;

async function runApart(bench: string, json: string | undefined): Promise<number> {
  process.stdout.write(`== ${bench}, ${size}\n`);
  const options = size === 'short' ? [] : [`--${size}`];
  if (values.verbose) options.push('--verbose');
  const to = json === undefined ? [] : ['--json', json];
  const file = fileURLToPath(import.meta.url);
  const command = ['--expose-gc', file, '--here', ...options, ...to, '--', bench, ...args];
  const env = { ...process.env, ...(await BENCHES[bench]?.())?.bench.environment };
  // Ctrl-C reaches the child process too, so ignore it here and wait until the child has cleaned
  // up.
  process.on('SIGINT', ignore);
  const { status, signal } = spawnSync(process.execPath, command, { stdio: 'inherit', env });
  process.off('SIGINT', ignore);
  if (signal === 'SIGINT') process.kill(process.pid, signal);
  return status ?? 1;
}

/**
 * Runs all benchmarks and writes the report. If one fails, its results so far are kept and the
 * others still run.
 */
async function runAll(): Promise<number> {
  mkdirSync(values.out, { recursive: true });
  const json = values.json ?? join(values.out, 'results.jsonl');
  rmSync(json, { force: true });
  const startMs = performance.now();
  const names: string[] = [];
  for (const [bench, load] of Object.entries(BENCHES)) {
    if ((await load()).bench.onRequest !== true) names.push(bench);
  }
  let failures = 0;
  for (const [index, bench] of names.entries()) {
    const fromMs = performance.now();
    const minutes = ((fromMs - startMs) / 60_000).toFixed(1);
    process.stdout.write(`[${index + 1} of ${names.length}, after ${minutes} minutes] `);
    const failed = (await runApart(bench, json)) !== 0;
    const seconds = (performance.now() - fromMs) / 1000;
    appendFileSync(
      json,
      `${JSON.stringify({ t: 'end', bench, failed, seconds } satisfies Line)}\n`,
    );
    if (!failed) continue;
    failures += 1;
    process.stderr.write(`${bench} failed\n`);
  }
  return writeReport(json) || Math.min(1, failures);
}

function writeReport(json: string): number {
  mkdirSync(values.out, { recursive: true });
  for (const [file, text] of report(readLines(json))) writeFileSync(join(values.out, file), text);
  process.stdout.write(`${join(values.out, 'report.md')} is written\n`);
  return 0;
}

async function main(): Promise<number> {
  if (mistake !== undefined) {
    // Cut off the rest of Node's message, which is about positional arguments.
    process.stderr.write(`${mistake.split('. To specify')[0]}\n\n${USAGE}`);
    return 2;
  }
  if (values.help || args.includes('--help') || args.includes('-h')) {
    const named = await BENCHES[positionals[0] ?? '']?.();
    process.stdout.write(named?.bench.usage ?? USAGE);
    return 0;
  }
  if (name === 'all') return runAll();
  if (values.here) return runHere(name);
  if (name === 'list') return list();
  if (name === 'report') return writeReport(args[0] ?? join(values.out, 'results.jsonl'));
  if (name in BENCHES) return runApart(name, values.json);
  process.stderr.write(`no such benchmark: ${name}; see "npm run bench -- list"\n`);
  return 2;
}

process.exitCode = await main();
