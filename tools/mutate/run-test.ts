/** Runs one test file with other code in place of some source files. */
import { spawn } from 'node:child_process';
import { addAbortListener, once } from 'node:events';
import { mkdtempDisposableSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { TEST_ENV } from '../test-runner/run-files.ts';

export type Run = { hasPassed: boolean; ms: number; records: ReadonlySet<string> };

/** Stops at the first failure. Rejects once `signal` has aborted, because the run then proves nothing. */
export async function runTest(
  test: string,
  sources: Iterable<[file: string, code: string]>,
  limitMs: number,
  signal: AbortSignal,
): Promise<Run> {
  signal.throwIfAborted();
  using directory = mkdtempDisposableSync(join(tmpdir(), 'mutate-'));
  const byUrl = Array.from(sources, ([file, code]) => [pathToFileURL(file), code]);
  writeFileSync(join(directory.path, 'sources'), JSON.stringify(byUrl));
  writeFileSync(join(directory.path, 'records'), '');
  const hook = `${import.meta.resolve('./hook.ts')}?directory=${encodeURIComponent(directory.path)}`;
  const env = { NODE_OPTIONS: `--import=${hook}`, TMPDIR: directory.path, SKEIN_TEST_LONG: '0' };
  const startMs = performance.now();
  const child = spawn(process.execPath, ['--test-reporter=tap', test], {
    env: { ...process.env, ...TEST_ENV, ...env },
    stdio: ['ignore', 'pipe', 'ignore'],
    detached: true,
  });
  const kill = (): boolean => child.kill('SIGKILL');
  using limits = new DisposableStack();
  limits.use(setTimeout(kill, limitMs));
  limits.use(addAbortListener(signal, kill));
  createInterface(child.stdout).on('line', (line) => /^ *not ok /.test(line) && kill());
  const [status] = await once(child, 'exit');
  try {
    process.kill(-Number(child.pid), 'SIGKILL');
  } catch (error) {
    // The group is empty unless the test has left a process behind.
    if (!String(error).includes('ESRCH')) throw error;
  }
  signal.throwIfAborted();
  const records = new Set(readFileSync(join(directory.path, 'records'), 'utf8').split('\n'));
  return { hasPassed: status === 0, ms: performance.now() - startMs, records };
}
