/**
 * `npm run compose-containers -- DIRECTORY...` deploys each project under Docker Compose and on Skein, and prints the
 * differences between their containers that the manual does not list. See test/compose/README.md.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { printable } from '../src/shared/restic/output.ts';
import { verdictOf } from '../test/compose/containers/compare.ts';
import { Recorder } from '../test/compose/containers/record.ts';
import type { Recording } from '../test/compose/containers/recording.ts';
import { Sandbox, whyNoSandbox } from '../test/compose/containers/sandbox.ts';
import { Undo } from '../test/support/undo.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { cache: { type: 'string' }, jobs: { type: 'string', default: '4' } },
});
const { cache } = values;
const jobs = Number(values.jobs);
if (!Number.isSafeInteger(jobs) || jobs < 1) throw new Error('--jobs is a positive whole number');
if (positionals.length === 0) throw new Error('name the directory of at least one project');
if (cache !== undefined) mkdirSync(cache, { recursive: true });

using undo = new Undo();
let sandbox: Promise<Sandbox> | undefined;

async function recordingOf(directory: string, stack: string): Promise<Recording> {
  const file = cache && join(cache, `${encodeURIComponent(directory)}.json`);
  if (file && existsSync(file)) return JSON.parse(readFileSync(file, 'utf8'));
  const obstacle = sandbox === undefined ? whyNoSandbox() : undefined;
  if (obstacle !== undefined) throw new Error(`cannot deploy the projects: ${obstacle}`);
  sandbox ??= Sandbox.boot(undo);
  const recording = await new Recorder(await sandbox, stack).record(resolve(directory));
  if (file) writeFileSync(file, JSON.stringify(recording));
  return recording;
}

const results: string[] = [];
const queue = positionals.entries();

async function work(): Promise<void> {
  for (const [index, directory] of queue) {
    const { result, lines } = verdictOf(await recordingOf(directory, `project${index + 1}`));
    console.log(
      [`${directory}: ${result}`, ...lines].map((line) => printable(line)).join('\n    '),
    );
    results.push(result);
  }
}

await Promise.all(Array.from({ length: jobs }, work));
const totals = [...Map.groupBy(results, String)].map(
  ([result, { length }]) => `${length} ${result}`,
);
console.log(`${results.length} projects: ${totals.join(', ')}`);
if (results.includes('FAILED') || !results.includes('passed')) process.exitCode = 1;
