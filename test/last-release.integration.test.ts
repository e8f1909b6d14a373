/** The upgrade tests start from the newest release. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { OLDEST_VERSION } from '../src/shared/model/nodes/node-version.ts';
import { hasCommit, LAST_RELEASE } from './support/old-version.ts';
import { run, tryRun } from './support/run.ts';

const ROOT = join(import.meta.dirname, '..');

/** The first word of each section's heading, newest first. */
const sectionsOf = (changelog: string): readonly string[] =>
  changelog.match(/(?<=^## )\S+/gm) ?? [];

/** The first section may describe work in progress: it is "Unreleased", or the version that is about to be tagged. */
const isLastRelease = (version: string, changelog: string): boolean =>
  sectionsOf(changelog).slice(0, 2).includes(version);

const skip = !hasCommit(LAST_RELEASE) && `this checkout's history lacks ${LAST_RELEASE}`;

test('LAST_RELEASE is a commit of the last release in the changelog', { skip }, () => {
  const released = run('git', '-C', ROOT, 'show', `${LAST_RELEASE}:CHANGELOG.md`);
  const [version = ''] = sectionsOf(released);
  assert.match(version, /^\d/, `${LAST_RELEASE} has unreleased changes`);
  assert.ok(
    isLastRelease(version, readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8')),
    `the upgrade tests start from ${version}; set LAST_RELEASE in test/support/old-version.ts to the commit of the last release`,
  );
});

test('no code is left for a version that is too old to run beside this one', async () => {
  const { code, stdout } = await tryRun('grep', '-rnF', 'COMPAT(', `${ROOT}/src`, `${ROOT}/proto`);
  assert.ok(code === 0 || code === 1);
  const marked = stdout.split('\n').filter(Boolean);
  const outdated = marked.filter((line) => !line.includes(`COMPAT(${OLDEST_VERSION})`));
  assert.deepEqual(outdated, [], 'delete this code');
});

/** Whether version 1.0.0 counts as the last release below these sections. */
const acceptsAfter = (...newer: readonly string[]): boolean =>
  isLastRelease('1.0.0', [...newer, '1.0.0 (2026-01-01)'].map((title) => `## ${title}\n`).join(''));

test('a version is out of date as soon as work follows a later release', () => {
  assert.ok(acceptsAfter());
  assert.ok(acceptsAfter('Unreleased'));
  assert.ok(acceptsAfter('1.1.0 (2026-02-01)'));
  assert.ok(!acceptsAfter('Unreleased', '1.1.0 (2026-02-01)'));
  assert.ok(!acceptsAfter('1.2.0 (2026-03-01)', '1.1.0 (2026-02-01)'));
});
