/** Asks Git what a branch has changed. */
import { spawnSync } from 'node:child_process';
import { ROOT, UsageError } from './stages.ts';

function git(...args: readonly string[]): string {
  const options = { cwd: ROOT, encoding: 'utf8', maxBuffer: Infinity } as const;
  const { status, stdout, stderr, error } = spawnSync(
    'git',
    ['-c', 'core.quotePath=false', ...args],
    options,
  );
  if (status === 0) return stdout;
  throw new UsageError(`cannot find the changed files: ${error?.message ?? stderr.trim()}`);
}

const mainBranch = (): string =>
  git('branch', '--remotes', '--list', 'origin/main').trim() || 'main';

const pathsIn = (list: string): string[] => list.split('\0').filter(Boolean);

const newPaths = (): string[] => pathsIn(git('ls-files', '--others', '--exclude-standard', '-z'));

/** What differs from the commit at which the branch left `base`, including uncommitted and new files. */
export function changedPaths(base: string = mainBranch()): readonly string[] {
  const list = git('diff', '--name-only', '--no-renames', '-z', '--merge-base', base, '--');
  return [...pathsIn(list), ...newPaths()];
}

export type LineRange = readonly [first: number, last: number];

/** The added and changed lines of those files. A file that was only moved has none. */
export function changedLines(base: string = mainBranch()): ReadonlyMap<string, LineRange[]> {
  const ranges = new Map<string, LineRange[]>(newPaths().map((path) => [path, [[1, Infinity]]]));
  const format = ['--unified=0', '--no-prefix', '--no-color', '--no-ext-diff', '--find-renames'];
  for (const patch of git('diff', ...format, '--merge-base', base, '--').split(/^diff /m)) {
    // Git puts a tab after a name that has a space.
    const [, path = ''] = /^\+\+\+ ([^\t\n]*)/m.exec(patch) ?? [];
    for (const [, first, count = 1] of patch.matchAll(/^@@ \S+ \+([1-9]\d*)(?:,(\d+))?/gm))
      ranges.getOrInsert(path, []).push([Number(first), Number(first) + Number(count) - 1]);
  }
  return ranges;
}
