/** What differs between versions of restic: errors, holes, and versions that are too old. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { needsRestic } from '../../../../test/support/backup-programs.ts';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import {
  NEW_PROGRAMS,
  OLD_PROGRAMS,
  prependPath,
} from '../../../../test/support/program-versions.ts';
import { useCheapResticKeys } from '../../../../test/support/cheap-keys.ts';
import { Repository } from '../../../shared/restic/repository.ts';
import { BackupRepository } from '../../../shared/wire/gen/backups.ts';
import { VolumeRetention } from '../../../shared/wire/gen/volume_records.ts';

function site(t: TestContext, credentials: Record<string, string> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'skein-restic-'));
  t.after(() => rmSync(directory, { recursive: true }));
  mkdirSync(join(directory, '_data'));
  const access = BackupRepository.create({
    location: directory,
    path: 'r',
    password: 'p',
    credentials,
  });
  const repository = new Repository({ env: process.env }, access, t.signal);
  return {
    repository,
    sh: (script: string) =>
      execFileSync('sh', ['-ec', script], { cwd: directory, encoding: 'utf8' }),
    backUp: (isLive: boolean) =>
      repository.backup({ directory, paths: ['_data'], host: 'h', isLive }),
    /** The script is that command of restic, and runs in the site. Every call is logged. */
    standIn: (script: string, command = 'backup'): void => {
      const text = `#!/bin/sh\ncd ${directory}; echo "$*" >>calls
        case " $* " in *" version "*) echo restic 0.16.4;; *" ${command} "*) ${script};; esac`;
      writeFileSync(join(directory, 'restic'), text, { mode: 0o755 });
      prependPath(t, directory);
    },
  };
}

/** As restic before 0.17.1 reports a file that it could not read. */
const failing = (item: string, error = '{}'): string =>
  `echo '{"message_type":"error","error":${error},"during":"archival","item":"${item}"}' >&2`;
const INCOMPLETE = `echo '{"message_type":"summary","snapshot_id":"12345678"}'; exit 3`;

test('[PRG5] an error without a text is harmless if its file is gone or new', async (t) => {
  const { standIn, backUp, sh } = site(t);
  const hasBirthTimes = sh('stat -c %W _data') !== '0\n';
  const replaced = hasBirthTimes ? `sleep 0.1; mkdir _data/new; ${failing('_data/new')};` : '';
  standIn(`${failing('_data/gone')}; ${failing('calls/below a file')}; ${replaced} ${INCOMPLETE}`);
  assert.equal((await backUp(true)).id, '12345678');
  assert.doesNotMatch(sh('cat calls'), /forget/);
  await assert.rejects(
    backUp(false),
    /cannot read every file: _data\/gone: this restic does not print the cause/,
  );
});

for (const [item, error, expected] of [
  ['_data/kept', '{}', /_data\/kept: this restic does not print the cause/],
  ['_data/kept', '{"Err":5}', /_data\/kept: input\/output error/],
  ['_data/name\uFFFD', '{}', /_data\/name.: this restic/],
] as const) {
  test(`[PRG5] the error ${error} for ${item} fails a live backup, also after many deleted files`, async (t) => {
    const { standIn, backUp, sh } = site(t);
    sh('touch _data/kept; sleep 0.02');
    const gone = Array.from({ length: 100 }, (_, n) => failing(`_data/${n}`)).join('; ');
    standIn(`${gone}; ${failing(item, error)}; ${INCOMPLETE}`);
    await assert.rejects(backUp(true), expected);
    assert.match(sh('cat calls'), /forget 12345678/);
  });
}

test('[BAK17] a refused removal fails although restic exits with 0', async (t) => {
  const { standIn, repository } = site(t);
  standIn('echo unable to remove snapshot/1234 from the repository >&2', 'forget');
  await assert.rejects(repository.forget('h', VolumeRetention.create()), /unable to remove/);
  await assert.rejects(repository.remove('1234'), /unable to remove/);
});

test('an incomplete snapshot that cannot be removed is named', async (t) => {
  const { standIn, backUp, repository } = site(t);
  standIn(`${failing('_data/kept')}; ${INCOMPLETE}`);
  t.mock.method(repository, 'remove', () => Promise.reject(new Error('refused')));
  await assert.rejects(backUp(false), /backup 12345678 is incomplete .*refused.*_data\/kept/);
});

/** As restic 0.20 ends at a snapshot that it cannot read. */
const failsAt = (id: string, cause: string): string =>
  `echo '{"message_type":"exit_error","code":1,"message":"failed to load snapshot ${id}: ${cause}"}' >&2; exit 1`;

test('[BAK23] a listing that fails at each unreadable snapshot is repeated for the others', async (t) => {
  const { standIn, repository, sh } = site(t);
  const [sound, damaged, deleted] = ['a', 'b', 'c'].map((digit) => digit.repeat(64));
  standIn(
    `case "$*" in
      *"list snapshots"*) cat ids;;
      *--no-lock | *${deleted}*) ${failsAt('cccccccc', 'no such file or directory')};;
      *${damaged}*) ${failsAt('bbbbbbbb', 'invalid data returned')};;
      *) echo '[{"id":"${sound}"}]';;
    esac`,
    'snapshots',
  );
  const listed = async (...ids: (string | undefined)[]) => {
    sh(`printf '%s\\n' ${ids.join(' ')} >ids`);
    const errors: string[] = [];
    const snapshots = await repository.snapshots(({ message }) => void errors.push(message));
    return [...snapshots.map(({ id }) => id), ...errors].join();
  };
  assert.equal(await listed(sound, deleted), 'aaaaaaaa');
  assert.match(
    await listed(sound, damaged, deleted),
    /^aaaaaaaa,.* move snapshots\/bbbbbbbb\* out/,
  );
  assert.match(await listed(damaged), /^a backup, which may be the newest, is unreadable/);
});

test('[BAK23] a skipped snapshot is an error, unless it was deleted meanwhile', async (t) => {
  const { standIn, repository, sh } = site(t);
  standIn(
    `echo 'Ignoring "12": failed to load snapshot 12:' $(cat cause) >&2; echo []`,
    'snapshots',
  );
  sh('echo invalid data returned >cause');
  await assert.rejects(repository.snapshots(), /is unreadable: failed to load snapshot 12/);
  sh('echo The specified key does not exist. >cause');
  assert.deepEqual(await repository.snapshots(), []);
});

test('[PRG7] S3 options are flags of restic, and not variables', async (t) => {
  const { standIn, backUp, sh } = site(t, { 's3.bucket-lookup': 'dns', AWS_ACCESS_KEY_ID: 'key' });
  standIn(`tr '\\0' ' ' </proc/$$/environ >>calls; ${INCOMPLETE}`);
  await backUp(true);
  assert.deepEqual(sh('cat calls').match(/\S*(?:s3\.|AWS)\S*/g), [
    '--option=s3.bucket-lookup=dns',
    'AWS_ACCESS_KEY_ID=key',
  ]);
});

test(
  '[PRG2] a restic that is too old is refused before it runs',
  { skip: OLD_PROGRAMS.skip },
  async (t) => {
    prependPath(t, OLD_PROGRAMS.directory);
    const { repository, backUp } = site(t);
    for (const call of [
      () => repository.init(),
      () => backUp(false),
      () => repository.restore('a', '/'),
    ])
      await assert.rejects(call, /restic 0\.11\.0 is too old, and Skein needs 0\.14\.0 or newer/);
  },
);

const HOST = { name: 'the host', directory: '/usr/bin', ...needsRestic };

for (const { name, directory, skip } of RUNS_LONG ? [HOST, NEW_PROGRAMS] : [HOST]) {
  test(
    `[BAK25] an incomplete snapshot that stays is marked, with the restic of ${name}`,
    { skip },
    async (t) => {
      const { repository, backUp, sh } = site(t);
      sh(`echo 1 >_data/a; cat >restic <<'END'
#!/bin/sh
case " $* " in
*" _data "*) ${directory}/restic "$@"; exit 3 ;;
*" forget "*) [ ! -e "$0.refuses" ] || { echo unable to remove snapshot/1 >&2; exit; } ;;
esac
exec ${directory}/restic "$@"
END
chmod +x restic`);
      prependPath(t, sh('pwd').trim());
      useCheapResticKeys(t);
      await repository.init();
      await assert.rejects(backUp(false), /: restic cannot read every file/);
      assert.equal(sh('ls r/snapshots'), '');
      sh('touch restic.refuses');
      await assert.rejects(backUp(false), /is incomplete and could not be removed/);
      assert.deepEqual(
        (await repository.snapshots()).map(({ host, isIncomplete }) => [host, isIncomplete]),
        [['h', true]],
      );
    },
  );

  test(
    `[BAK23] a damaged snapshot stops no new backup, with the restic of ${name}`,
    { skip },
    async (t) => {
      prependPath(t, directory);
      const { repository, backUp, sh } = site(t);
      useCheapResticKeys(t);
      await repository.init();
      sh(`echo 1 >_data/a; printf %200s x >r/snapshots/${'d'.repeat(64)}`);
      const made = [(await backUp(false)).id, (await backUp(false)).id];
      const errors: Error[] = [];
      const listed = await repository.snapshots((error) => void errors.push(error));
      assert.deepEqual(
        listed.map(({ id }) => id),
        made,
      );
      assert.match(errors.join(), /move snapshots\/d+\* out/);
    },
  );

  test(
    `[PRG6] the holes of a backup are known, with the restic of ${name}`,
    { skip },
    async (t) => {
      prependPath(t, directory);
      const { repository, backUp, sh } = site(t, { 's3.bucket-lookup': 'dns' });
      const MIB = 2 ** 20;
      sh('cd _data; head -c 2M /dev/urandom >a; cat a >b; truncate -s 16M sparse');
      useCheapResticKeys(t);
      await repository.init();
      const { bytes, holeBytes } = await repository.sizes((await backUp(false)).id);
      assert.deepEqual([bytes / MIB, Math.round(holeBytes / MIB)], [20, 16]);
      // As older versions of Skein made them.
      const output = sh('RESTIC_PASSWORD=p restic --no-cache -r r backup _data');
      const untagged = await repository.sizes(/snapshot (\w+) saved/.exec(output)?.[1] ?? '');
      assert.ok(untagged.holeBytes > 15 * MIB && untagged.holeBytes <= 18 * MIB);
    },
  );
}

test(
  'a restore reports the written bytes if restic prints no progress',
  { skip: !existsSync('/proc/self/io') && "needs the kernel's I/O counters" },
  async (t) => {
    const { repository, standIn, sh } = site(t);
    standIn(
      'printf %5000s x >_data/a; for i in $(seq 300); do [ -e seen ] || sleep 0.1; done',
      'restore',
    );
    let reported = 0;
    await repository.restore('12345678', 'unused', (bytes) => {
      reported = bytes;
      if (bytes >= 5000) sh('touch seen');
    });
    assert.ok(reported >= 5000);
  },
);
