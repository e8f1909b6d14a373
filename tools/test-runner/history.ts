/** Keeps each test file's result, time and load across runs, so that failures by chance have a rate. */
import { spawnSync } from 'node:child_process';
import { appendFileSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { loadavg } from 'node:os';
import { dirname, relative, resolve } from 'node:path';
import type { TestEvent } from 'node:test/reporters';
import { isSharedScript } from './shared-processes.ts';
import { ROOT } from './stages.ts';

export const HISTORY = 'test-results/history.jsonl';
const PATH = resolve(ROOT, HISTORY);

export type Entry = {
  readonly file: string;
  readonly passed: boolean;
  readonly ms: number;
  /** The machine's one-minute load average when the file ended. */
  readonly load: number;
  readonly ended: string;
  /** Ends with `-dirty` if tracked files had changed. Empty outside a Git checkout. */
  readonly commit: string;
  readonly seed: number;
  readonly long: boolean;
  readonly docker: string | undefined;
};

const described = spawnSync('git', ['describe', '--always', '--dirty'], { cwd: ROOT });
const COMMIT = described.status === 0 ? String(described.stdout).trim() : '';

/** Appends an entry if the event is the end of a test file that ran with this environment. */
export function recordInHistory({ type, data }: TestEvent, env: NodeJS.ProcessEnv): void {
  if (type !== 'test:complete' || data.nesting > 0 || isSharedScript(data.name)) return;
  const path = resolve(ROOT, data.name);
  if (path !== data.file && !isSharedScript(data.file ?? '')) return;
  const entry: Entry = {
    file: relative(ROOT, path),
    passed: data.details.passed,
    ms: Math.round(data.details.duration_ms),
    load: loadavg()[0] ?? 0,
    ended: new Date().toISOString(),
    commit: COMMIT,
    seed: Number(env['SKEIN_TEST_SEED']),
    long: env['SKEIN_TEST_LONG'] === '1',
    docker: env['SKEIN_TEST_DOCKER'],
  };
  mkdirSync(dirname(PATH), { recursive: true });
  appendFileSync(PATH, `${JSON.stringify(entry)}\n`);
}

export function readHistory(): readonly Entry[] {
  const text = existsSync(PATH) ? readFileSync(PATH, 'utf8') : '';
  // Matches whole entries only, because a full disk can cut one short.
  return (text.match(/\{[^{}\n]*\}$/gm) ?? []).map((line): Entry => JSON.parse(line));
}

const conditionsOf = ({ file, commit, seed, long, docker }: Entry): string =>
  [file, commit, seed, long, docker].join();

/** A line for each file that has both passed and failed on this commit with the same settings. */
export function failuresByChance(): string[] {
  if (COMMIT === '' || COMMIT.endsWith('-dirty')) return [];
  const entries = readHistory().filter(({ commit }) => commit === COMMIT);
  return [...Map.groupBy(entries, conditionsOf).values()].flatMap((runs) => {
    const failed = runs.filter(({ passed }) => !passed);
    if (failed[0] === undefined || failed.length === runs.length) return [];
    const loads = failed.map(({ load }) => load.toFixed(1)).join(', ');
    return `${failed[0].file}: ${failed.length} of ${runs.length} runs, at a load of ${loads}`;
  });
}
