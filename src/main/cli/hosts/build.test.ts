import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BUILD_VERSION, versionLine } from '../../version.ts';
import { buildOf, isOlder } from './build.ts';

const IN_ORDER = [
  'skein/0.1.0 linux-x64 node-v26.1.0 state-1 commit-ffffffff 2026-01-02T03:04:05Z',
  'skein/0.1.0 linux-x64 node-v26.1.0 state-1 commit-00000000.dirty-ab12 2026-01-02T03:04:06Z',
  'skein/0.2.0-rc.1 linux-x64 node-v26.1.0 state-1',
  'skein/0.2.0 linux-x64 node-v26.1.0 state-1',
  'skein/0.10.0 linux-x64 node-v26.1.0 state-2',
];

test('[UPG8] builds are ordered by their number, and then by the time of their commit', () => {
  const builds = IN_ORDER.map((line) => buildOf(line) ?? assert.fail(line));
  for (const [i, a] of builds.entries())
    for (const [j, b] of builds.entries()) assert.equal(isOlder(a, b), i < j, `${i} ${j}`);
  assert.deepEqual(
    builds.slice(0, 2).map(({ version }) => version),
    ['0.1.0+ffffffff', '0.1.0+00000000.dirty-ab12'],
  );
  assert.equal(buildOf(versionLine())?.version, BUILD_VERSION);
});

test('a line that is damaged at any position gives a plain version or none', () => {
  for (const line of IN_ORDER)
    for (let at = 0; at < line.length; at += 1)
      for (const junk of ['\x1b', "'", ' ', '\n', '']) {
        const build = buildOf(line.slice(0, at) + junk + line.slice(at + 1));
        assert.match(build?.version ?? 'none', /^[\w.+-]+$/);
      }
  assert.equal(buildOf('v26.1.0'), undefined);
});
