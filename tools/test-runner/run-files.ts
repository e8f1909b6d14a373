/** Runs test files with Node's test runner. */
import { mkdtempDisposableSync } from 'node:fs';
import { enableCompileCache } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { run } from 'node:test';
import { spec, type TestEvent } from 'node:test/reporters';
import { onlyFailedFiles } from './failed-files.ts';
import { recordInHistory } from './history.ts';
import { failureNotice, type Results } from './results.ts';
import { shareProcesses } from './shared-processes.ts';
import { ROOT } from './stages.ts';

export const TEST_ENV = {
  NODE_ENV: 'test',
  // Workers and commands do not ask a public registry about the tests' images.
  DOCKER_SERVICE_PREFER_OFFLINE_IMAGE: '1',
  // No manager orders a certificate from Let's Encrypt.
  SKEIN_DEFAULT_ACME: '0',
  // No command reaches the remote cluster of a developer's current context.
  SKEIN_CONTEXT: 'default',
  // Nodes leave no traffic process on the host that runs the tests.
  SKEIN_HOLD_ON_RESTART: '0',
  // Thousands of processes load the same sources: each is stripped of its types and compiled once.
  NODE_COMPILE_CACHE: enableCompileCache().directory,
};

/** Processes and threads that the test starts inherit this. */
const LOWEST_PRIORITY = 'data:text/javascript,import os from "node:os"; os.setPriority(19);';

export type RunOptions = {
  readonly concurrency: number;
  /** Runs the tests of each process in the random order that `SKEIN_TEST_SEED` selects. */
  readonly isRandom?: boolean;
  /** Uses only the CPU time that other tests leave. */
  readonly isBackground?: boolean;
  /** Reports every test, and not only the files that fail. */
  readonly isVerbose?: boolean;
  readonly env?: NodeJS.ProcessEnv;
};

/** Starts the longest files first, and resolves with whether all passed. */
export async function runFiles(
  files: readonly string[],
  { concurrency, isRandom = false, isBackground = false, isVerbose = false, env = {} }: RunOptions,
  results: Results,
  write: (text: string) => void,
): Promise<boolean> {
  if (files.length === 0) return true;
  let hasPassed = true;
  const wholeEnv = { ...process.env, ...TEST_ENV, ...env };
  using scripts = mkdtempDisposableSync(join(tmpdir(), 'skein-tests-'));
  const events = run({
    files: shareProcesses(files, scripts.path),
    cwd: ROOT,
    concurrency,
    execArgv: [
      // The option `randomize` would shuffle the files too, and could start the longest one last.
      ...(isRandom
        ? ['--test-randomize', `--test-random-seed=${process.env['SKEIN_TEST_SEED']}`]
        : []),
      ...(isBackground ? ['--import', LOWEST_PRIORITY] : []),
    ],
    env: wholeEnv,
  }).map((event: TestEvent) => {
    if (results.add(event)) hasPassed = false;
    recordInHistory(event, wholeEnv);
    // Not through `write`: the report waits for earlier files, and that of a background run for its end.
    const notice = failureNotice(event);
    if (notice !== undefined) process.stdout.write(notice);
    return event;
  });
  const report = (isVerbose ? events : events.compose(onlyFailedFiles)).compose(new spec());
  for await (const text of report) write(String(text));
  return hasPassed;
}
