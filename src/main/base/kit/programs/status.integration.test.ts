/** The trials, with real programs in several versions and with stand-ins that exit with 0 and do wrong. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import {
  NEW_PROGRAMS,
  OLD_PROGRAMS,
  prependPath,
} from '../../../../../test/support/program-versions.ts';
import { missingCommands } from '../../../../../test/support/run.ts';
import { versionProblem } from '../../../../shared/model/nodes/programs.ts';
import { programStatus } from './status.ts';

const skip = missingCommands('rsync', 'restic').length > 0 && 'needs rsync and restic';

/** Returns a function that writes the stand-in's script, in which `$real` is the host's program. */
function standIn(t: TestContext, name: string) {
  const real = execFileSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' }).trim();
  const directory = mkdtempSync(join(tmpdir(), 'skein-programs-'));
  t.after(() => rmSync(directory, { recursive: true }));
  prependPath(t, directory);
  const log = join(directory, 'calls');
  return {
    calls: () => readFileSync(log, 'utf8').length,
    write: (script: string): void =>
      writeFileSync(
        join(directory, name),
        `#!/bin/bash\necho >>${log}; real=${real}\n${script}\n`,
        { mode: 0o755 },
      ),
  };
}

test('[PRG1] [PRG2] rsync is tried once, and again when its file changes', { skip }, async (t) => {
  const rsync = standIn(t, 'rsync');
  rsync.write('exec $real "$@"');
  const good = await programStatus('rsync');
  assert.match(good.version, /^3\.\d+\.\d+$/);
  assert.equal(good.problem, '');
  assert.deepEqual([await programStatus('rsync'), rsync.calls()], [good, 2]);
  rsync.write('$real "$@"; [ $# = 1 ] || printf x | dd of="${!#}file" conv=notrunc status=none');
  assert.match(
    (await programStatus('rsync')).problem,
    /^rsync 3\S+ fails a small test \(its copy differs/,
  );
  rsync.write('echo "rsync  version 3.1.3  protocol version 31"');
  assert.equal(
    (await programStatus('rsync')).problem,
    'rsync 3.1.3 is too old, and Skein needs 3.2.3 or newer; upgrade the package rsync',
  );
});

test('[PRG2] a restic that leaves a file out is unusable', { skip }, async (t) => {
  assert.equal((await programStatus('restic')).problem, '');
  standIn(t, 'restic').write('exec $real "${@/--exclude=!*/--quiet}"');
  assert.match((await programStatus('restic')).problem, /the restored files differ/);
});

test(
  '[PRG2] a missing program is unusable, but a missing TMPDIR makes no program unusable',
  { skip },
  async (t) => {
    standIn(t, 'rsync').write('exec $real "$@"');
    const before = { ...process.env };
    t.after(() =>
      before['TMPDIR'] ? (process.env['TMPDIR'] = before['TMPDIR']) : delete process.env['TMPDIR'],
    );
    process.env['TMPDIR'] = '/nonexistent';
    assert.equal((await programStatus('rsync')).problem, '');
    process.env['PATH'] = '/nonexistent';
    assert.match((await programStatus('rsync')).problem, /^rsync is not installed; run "apt/);
  },
);

test('[PRG2] versions are compared as numbers', () => {
  const versions = ['0.9.6', '0.13.1', '', '0.14.0', '0.100.0', '1.0.0'];
  const accepted = versions.filter((version) => versionProblem('restic', version) === '');
  assert.deepEqual(accepted, ['0.14.0', '0.100.0', '1.0.0']);
});

for (const [programs, expected] of [
  [
    OLD_PROGRAMS,
    /^restic 0\.11\.0 is too old, and Skein needs 0\.14\.0 or newer; install a release/,
  ],
  [NEW_PROGRAMS, /^$/],
] as const) {
  test(
    `[PRG2] the version of restic is checked on ${programs.name}`,
    { skip: programs.skip },
    async (t) => {
      prependPath(t, programs.directory);
      assert.match((await programStatus('restic')).problem, expected);
    },
  );

  const hasNoNamespace = spawnSync('unshare', ['--net', 'true']).status !== 0 && 'needs root';
  test(
    `[PRG1] the nft of ${programs.name} passes, and keeps no table`,
    { skip: programs.skip || hasNoNamespace },
    (t) => {
      prependPath(t, programs.directory);
      const script = `const { programStatus } = await import('${import.meta.resolve('./status.ts')}');
      console.log(JSON.stringify(await programStatus('nft')))`;
      const shell = '"$0" --input-type=module -e "$1" && nft list ruleset';
      assert.match(
        execFileSync('unshare', ['--net', 'sh', '-c', shell, process.execPath, script], {
          encoding: 'utf8',
        }),
        /^\{"name":"nft","version":"[\d.]+","problem":""\}\n$/,
      );
    },
  );
}
