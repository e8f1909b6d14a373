/** Other versions of restic and nft than the host's, from other Debian releases. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import {
  NEXT_SUITE,
  UNPINNED_CACHE,
} from '../../src/workers/tasks/executors/docker/testing/engine-versions.ts';

/** Debian 11 has restic 0.11, which is too old, and nft 0.9.8, which like 1.0.9 cannot read a socket. */
export const SUITES = { old: 'bullseye', new: NEXT_SUITE } as const;

export const suiteDirectory = (suite: string): string =>
  join(UNPINNED_CACHE, `restic_nft-${suite}`);

function versionOf(name: string, suite: string) {
  const directory = join(suiteDirectory(suite), 'bin');
  return { name, directory, skip: !existsSync(directory) && 'run "npm test -- install"' };
}

export const OLD_PROGRAMS = versionOf('Debian 11', SUITES.old);
export const NEW_PROGRAMS = versionOf('Debian 14', SUITES.new);

/** Puts a directory first on this process's PATH until the test ends. */
export function prependPath(t: TestContext, directory: string): void {
  const before = process.env['PATH'];
  process.env['PATH'] = `${directory}:${before}`;
  t.after(() => void (process.env['PATH'] = before));
}
