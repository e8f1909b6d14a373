import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { Undo } from '../../test/support/undo.ts';
import { LAST_RELEASE } from '../../test/support/old-version.ts';
import { type Base, extractBase, preparedBase } from './base.ts';

function git(cwd: string, ...args: string[]): void {
  const env = { PATH: process.env['PATH'], GIT_CONFIG_NOSYSTEM: '1' };
  const user = ['-c', 'user.name=Test', '-c', 'user.email=test@example.org'];
  execFileSync('git', [...user, ...args], { cwd, env, stdio: 'pipe' });
}

/** A repository with a commit for each tag. */
function repository(undo: Undo, tags: readonly string[]): string {
  const tree = mkdtempSync(join(tmpdir(), 'skein-regress-'));
  undo.add('remove the repository', () => rmSync(tree, { recursive: true }));
  git(tree, 'init');
  writeFileSync(join(tree, 'package.json'), '{}');
  for (const tag of tags) {
    writeFileSync(join(tree, 'version'), tag);
    git(tree, 'add', '.');
    git(tree, '-c', 'maintenance.auto=false', 'commit', '-m', tag);
    git(tree, 'tag', tag);
  }
  return tree;
}

const versionOf = ({ checkout }: Base): string => readFileSync(join(checkout, 'version'), 'utf8');

test('the base version is the highest release tag or a named commit, and its checkout is removed afterwards', () => {
  using undo = new Undo();
  const tree = repository(undo, ['v0.10.0', 'v0.9.1', 'v0.11.0-rc1']);
  const base = extractBase(tree, undefined, undo);
  assert.equal(versionOf(base), 'v0.10.0');
  assert.equal(versionOf(extractBase(tree, 'HEAD~1', undo)), 'v0.9.1');
  undo[Symbol.dispose]();
  assert.ok(!existsSync(base.checkout));
});

test('a shallow clone fetches the release', () => {
  using undo = new Undo();
  const origin = repository(undo, ['v1.0.0', 'later']);
  git(origin, 'clone', '--depth=1', '-c', 'maintenance.auto=false', `file://${origin}`, 'clone');
  assert.equal(versionOf(extractBase(join(origin, 'clone'), undefined, undo)), 'v1.0.0');
});

test('a base version that cannot be found gives an error that names it', () => {
  using undo = new Undo();
  const tree = repository(undo, ['first']);
  assert.throws(
    () => extractBase(tree, undefined, undo),
    new RegExp(`"${LAST_RELEASE}" not found`),
  );
  assert.throws(() => extractBase(tree, 'typo', undo), /"typo" not found/);
  assert.throws(() => preparedBase(tree), /has no bin\/skein\.ts/);
});
