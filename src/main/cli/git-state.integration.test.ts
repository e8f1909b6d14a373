import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempDisposable } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { lacksCommit } from './git-state.ts';

test('[CHG26] a checkout lacks a commit that it has not pulled, and none that it has rewritten', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-git-'));
  const at = (name: string): string => join(directory.path, name);
  const git = (name: string, ...args: string[]): string =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], {
      cwd: at(name),
      encoding: 'utf8',
      env: { ...process.env, GIT_CONFIG_GLOBAL: '/dev/null' },
    }).trim();
  const commit = (name: string, message: string, ...more: string[]): string => {
    git(name, 'commit', '-q', '--allow-empty', '-m', message, ...more);
    return git(name, 'rev-parse', 'HEAD');
  };
  git('.', 'init', '-q', '-b', 'main', 'ana');
  commit('ana', 'first');
  git('.', 'clone', '-q', 'ana', 'bob');
  git('.', 'clone', '-q', '--depth=1', `file://${at('ana')}`, 'ci');
  git('ana', 'config', 'uploadpack.allowFilter', 'true');
  git('.', 'clone', '-q', '--filter=blob:none', `file://${at('ana')}`, 'partial');
  const running = commit('ana', 'feature');
  const lacks = (name: string) => lacksCommit(at(name), running);
  assert.deepEqual([await lacks('ci'), await lacks('.')], [false, false]);
  await assert.doesNotReject(lacks('partial'));

  commit('bob', 'typo');
  assert.equal(await lacks('bob'), true, 'not fetched');
  git('bob', 'fetch', '-q');
  assert.equal(await lacks('bob'), true, 'not merged');
  git('bob', 'reset', '-q', '--hard', 'origin/main');
  assert.equal(await lacks('bob'), false, 'pulled');
  commit('bob', 'amended', '--amend');
  assert.equal(await lacks('bob'), false, 'amended after a push');
  git('ana', 'checkout', '-q', '-b', 'other', 'HEAD~1');
  assert.equal(await lacks('ana'), false, 'another branch');
});
