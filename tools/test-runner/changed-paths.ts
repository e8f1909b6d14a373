/** Asks Git what a branch has changed. */
import { spawnSync } from 'node:child_process';
import { ROOT, UsageError } from './stages.ts';

function git(...args: readonly string[]): string {
  const { status, stdout, stderr, error } = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' });
  if (status === 0) return stdout;
  throw new UsageError(`cannot find the changed files: ${error?.message ?? stderr.trim()}`);
}

/** What differs from the commit at which the branch left main, including uncommitted and new files. */
export function changedPaths(): readonly string[] {
  const main = git('branch', '--remotes', '--list', 'origin/main').trim() || 'main';
  return [
    git('diff', '--name-only', '--no-renames', '-z', '--merge-base', main, '--'),
    git('ls-files', '--others', '--exclude-standard', '-z'),
  ].flatMap((list) => list.split('\0').filter(Boolean));
}
