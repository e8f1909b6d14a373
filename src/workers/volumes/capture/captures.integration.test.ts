/** Captures and passes on real directories. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  existsSync,
  readdirSync,
  readFileSync,
  statfsSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Duplex } from 'node:stream';
import { describe, test, type TestContext } from 'node:test';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { until } from '../../../../test/support/until.ts';
import { tryEnter } from '../../../shared/host/docker/pause-gate.ts';
import { Random } from '../../../shared/kit/random.ts';
import { fileVolumeName } from '../../../shared/model/data/file-volumes.ts';
import { durationMs } from '../../../shared/model/time.ts';
import { Captures } from './captures.ts';
import { Leftovers } from '../leftovers.ts';
import { runPass } from '../pass.ts';
import { setPaused, startGuard } from './pause-guard.ts';
import { Pauses } from './pause.ts';
import { baselineOf, changesSince, markNow, survey } from '../survey.ts';
import { type Disk, FakeEngine, FILE_SYSTEMS, whyNoDisk } from '../testing/fake-engine.ts';
import { RandomWriter } from '../testing/random-writer.ts';
import { describeTree, fill, shell, whyNoCopies } from '../testing/trees.ts';
import type { Capture, CaptureRequest } from '../tools.ts';
import { BackupStep } from '../../../shared/wire/gen/backups.ts';

const WAIT_MS = 120_000;

async function setUp(t: TestContext, disk?: Disk) {
  const engine = await FakeEngine.start(disk);
  const leftovers = new Leftovers(engine.directory);
  const pauses = new Pauses(engine, engine.socket, leftovers);
  const options = {
    engine,
    markersDir: undefined,
    pauses,
    leftovers,
    log: () => undefined,
    onChange: () => undefined,
  };
  const captures = new Captures(options);
  t.after(async () => {
    await captures.close();
    engine[Symbol.dispose]();
  });
  const { path } = await engine.create('data');
  engine.run('db', 'data');
  const capture = (request: Partial<CaptureRequest> = {}) =>
    captures.capture(
      {
        purpose: 'backup',
        volumes: [{ name: 'data', recordId: 'rec', epoch: 1 }],
        before: ['before'],
        after: ['after'],
        pause: true,
        maxPauseMs: WAIT_MS,
        ...request,
      },
      t.signal,
    );
  const copy = (request: Partial<CaptureRequest> = {}) =>
    capture({ purpose: 'copy', before: [], after: [], ...request });
  return { ...options, path, captures, capture, copy, restarted: new Captures(options) };
}

const treeOf = ({ directories }: Capture): string =>
  describeTree(join(directories[0] ?? '', '_data'));

/** Without link counts, which a second mirror raises, and without the holes of random files. */
const comparable = (tree: string): string =>
  tree.replaceAll(/^(\.\S* \d+) \d+$/gm, '$1').replaceAll(/^sparse .*\n/gm, '');

const inode = ({ directories }: Capture): number =>
  statSync(join(directories[0] ?? '', '_data/still')).ino;

const ALL_CALLS = ['exec before', 'pause db', 'unpause db', 'exec after'];

describe('captures', { skip: whyNoCopies(), concurrency: true }, () => {
  test('[BAK16] hooks run only in their service, and are reported as skipped otherwise', async (t) => {
    const { engine, capture } = await setUp(t);
    engine.run('cron', 'data', { service: 'shop_cron' });
    let skipped = 0;
    const onHookSkipped = (): void => void (skipped += 1);
    for (const hookService of ['shop_other', 'shop_cron']) {
      await using _ = await capture({ hookService, onHookSkipped, pause: false });
    }
    assert.deepEqual([skipped, engine.calls], [2, ['exec before', 'exec after']]);
  });

  test('[DOC158] a single file is captured while its writer is paused, unless the backup has no pause', async (t) => {
    const { engine, capture } = await setUp(t);
    const [filePath, scratch] = [join(engine.directory, 'file'), join(engine.directory, 'files')];
    writeFileSync(join(engine.directory, 'sent'), '');
    engine.run('app', filePath);
    engine.onCall = (call) => writeFileSync(filePath, call);
    const volumes = [{ name: fileVolumeName('shop', './f'), recordId: 'f', epoch: 1, filePath }];
    for (const pause of [true, false]) {
      writeFileSync(filePath, 'live');
      await using made = await capture({ volumes, scratch, pause, before: [], after: [] });
      const copy = readFileSync(join(made.directories[0] ?? '', '_data/f'), 'utf8');
      assert.equal(copy, pause ? 'pause app' : 'live');
    }
    assert.deepEqual(readdirSync(scratch), []);
  });

  test('[VND7] the volumes are captured in one pause of their writers, between the hooks', async (t) => {
    const { engine, path, capture, restarted } = await setUp(t);
    const paths = [path, (await engine.create('wal')).path];
    fill(path);
    engine.run('archiver', 'wal');
    engine.run('reader', 'data', { writes: false });
    let expected: readonly string[] = [];
    engine.onCall = (call) => {
      for (const each of paths) shell(each, `echo ${call} >>log`);
      if (call.startsWith('pause')) expected = paths.map(describeTree);
    };
    const volumes = ['data', 'wal'].map((name) => ({ name, recordId: name, epoch: 1 }));
    {
      await using made = await capture({ volumes });
      const trees = made.directories.map((each) => describeTree(join(each, '_data')));
      assert.deepEqual(trees, expected);
    }
    const verbs = engine.calls.map((call) => call.replace(/ (db|archiver)$/, ''));
    assert.deepEqual(verbs, ['exec before', 'pause', 'pause', 'unpause', 'unpause', 'exec after']);
    await restarted.recover(t.signal);
    assert.deepEqual(engine.names, ['data', 'wal']);
  });

  for (const type of FILE_SYSTEMS) {
    if (!RUNS_LONG && type === 'xfs') continue;
    test(
      `[VND7] on ${type}, the pause updates only what has changed`,
      { skip: whyNoDisk(type) },
      async (t) => {
        const { engine, path, capture } = await setUp(t, type);
        fill(path);
        shell(
          path,
          'head -c 20M /dev/urandom >table; echo linked >one/left; ln one/left right; sync -f .',
        );
        // A younger file counts as changed.
        await sleep(1200);
        const free = (): number => statfsSync(path).bfree * statfsSync(path).bsize;
        const freeBefore = free();
        const copy = engine.pathOf('data.skein-capture-rec');
        const unchanged = (): bigint => statSync(join(copy, 'own'), { bigint: true }).ctimeNs;
        let [expected, prepared] = ['', 0n];
        engine.onCall = (call) => {
          if (call === 'unpause db') shell(path, 'echo later | tee -a page right 1<>table');
          if (call !== 'pause db') return;
          prepared = unchanged();
          shell(
            path,
            `echo 111 1<>page; touch -t 202001010000 page; echo row 1<>table
          mv one three; mv two one; rm link; mkdir link; echo in >link/f; rmdir empty; ln -s / empty
          echo more >>"$(printf 'line\\nbreak \\377')"; rm ./-n; setfattr -n user.top -v 1 .`,
          );
          expected = describeTree(path);
        };
        await using _ = await capture();
        assert.equal(describeTree(copy), expected);
        assert.equal(unchanged(), prepared);
        shell(path, 'sync -f .');
        assert.equal(freeBefore - free() > 15 << 20, type === 'ext4', 'only a mirror takes space');
      },
    );
  }

  test(
    '[VND7] a volume that btrfs cannot clone is mirrored',
    { skip: whyNoDisk('btrfs') },
    async (t) => {
      const { path, capture } = await setUp(t, 'btrfs');
      shell(path, 'mkdir db; chattr +C db; head -c 1M /dev/urandom | tee db/table >plain');
      await using made = await capture();
      assert.equal(describeTree(join(made.directories[0] ?? '', '_data')), describeTree(path));
    },
  );

  test('[VND7] without a pause the volume itself is read, and "after" follows the reading', async (t) => {
    const { engine, path, capture } = await setUp(t);
    {
      await using made = await capture({ pause: false });
      assert.deepEqual([made.directories, engine.calls], [[join(path, '..')], ['exec before']]);
    }
    assert.deepEqual(engine.calls, ['exec before', 'exec after']);
  });

  test('[VND7] a failed "before" fails the capture, and "after" still runs', async (t) => {
    const { engine, capture } = await setUp(t);
    engine.onCall = (call) => assert.ok(call !== 'exec before', 'exit code 1');
    await assert.rejects(capture(), { message: 'the before command failed: exit code 1' });
    assert.deepEqual(engine.calls, ['exec before', 'exec after']);
  });

  test('[VND8] a pause ends at max_pause, and the capture fails', async (t) => {
    const { engine, capture, leftovers } = await setUp(t);
    engine.onCall = (call) => (call === 'pause db' ? sleep(50) : undefined);
    await assert.rejects(capture({ maxPauseMs: 1 }), /needs a longer pause than 0.001s/);
    assert.deepEqual([engine.calls, await leftovers.list('paused')], [ALL_CALLS, []]);
  });

  test('[ACC12] no command enters a container from before its pause until after it', async (t) => {
    const { engine, capture } = await setUp(t);
    engine.containers.clear();
    engine.run('gated', 'data');
    const isOpen: boolean[] = [];
    engine.onCall = () => {
      using entry = tryEnter('gated');
      isOpen.push(entry !== undefined);
    };
    await using _ = await capture();
    assert.deepEqual(isOpen, [true, false, false, true]);
  });

  test('[VND42] a capture fails if a writer was not paused for all of it', async (t) => {
    const { engine, capture } = await setUp(t);
    engine.onCall = (call) => void (call === 'pause db' && engine.run('db', 'data'));
    await assert.rejects(capture(), /was unpaused or stopped during the capture/);
    assert.equal(engine.calls.filter((call) => call === 'pause db').length, 3);
    engine.onCall = (call) =>
      void (call === 'pause db' && engine.run(`new${engine.calls.length}`, 'data'));
    await assert.rejects(capture(), /started to write to the volume during the capture/);
  });

  test('[VND42] a capture that meets a restart is repeated, with its hooks', async (t) => {
    const { engine, capture } = await setUp(t);
    engine.containers.clear();
    engine.run('old', 'data');
    const reach = async (step: BackupStep): Promise<void> => {
      if (step === BackupStep.ARMED) engine.containers.delete('old');
      else if (engine.containers.size === 0) engine.run('db', 'data');
    };
    await using _ = await capture({ reach, onHookSkipped: () => assert.fail('the hooks ran') });
    assert.deepEqual(engine.calls, ['exec before', ...ALL_CALLS]);
  });

  test('[VND42] a capture is repeated if a container has started, written and exited during it', async (t) => {
    const { engine, path, capture } = await setUp(t, 8 << 20);
    engine.containers.clear();
    shell(path, 'echo 1 >table');
    const reach = async (step: BackupStep): Promise<void> => {
      if (step !== BackupStep.PAUSED || existsSync(join(path, 'pid'))) return;
      // After the survey, and before rsync.
      await nextTurn();
      shell(path, 'echo 2 | tee pid >>table');
    };
    await using made = await capture({ reach });
    assert.equal(treeOf(made), describeTree(path));
  });

  test('[VND9] a mirror that does not fit is refused before the pause, or undone', async (t) => {
    const { engine, path, capture } = await setUp(t, 8 << 20);
    shell(path, 'head -c 5M /dev/urandom >big');
    await assert.rejects(capture(), /not enough disk space: 3 MiB free, 6 MiB needed/);
    assert.deepEqual(engine.calls, []);
    shell(path, 'echo >big');
    engine.onCall = (call) =>
      void (call === 'pause db' && shell(path, 'head -c 5M /dev/urandom >big'));
    await assert.rejects(capture(), /mirror was deleted because the disk is almost full/);
    assert.deepEqual(engine.calls, ALL_CALLS);
    assert.deepEqual(readdirSync(engine.pathOf('data.skein-capture-rec')), []);
  });

  for (const type of ['ext4', 'xfs'] as const) {
    if (!RUNS_LONG && type !== 'ext4') continue;
    test(
      `[VND12] on ${type}, copies continue during a backup's hooks and upload, and leave its data alone, seed ${TEST_SEED}`,
      { skip: whyNoDisk(type) },
      async (t) => {
        const { engine, path, capture, copy } = await setUp(t, type);
        const writer = new RandomWriter(path, new Random(TEST_SEED));
        shell(path, 'head -c 1M /dev/urandom >still; echo 1 >mode; ln -s still link; mkfifo pipe');
        await sleep(1200);
        let atPause = '';
        const copies: string[] = [];
        const copyOnce = async (when: string, check?: (made: Capture) => void): Promise<void> => {
          writer.everyChange();
          await using made = await copy();
          assert.equal(comparable(treeOf(made)), comparable(atPause), when);
          check?.(made);
          copies.push(when);
        };
        let expected = '';
        engine.onCall = async (call) => {
          if (call === 'pause db') atPause = describeTree(path);
          if (call === 'exec after') expected = atPause;
          if (call.startsWith('exec')) await copyOnce(call);
        };
        {
          await using backup = await capture();
          shell(path, 'chmod 600 mode pipe; setfattr -n user.a -v 1 mode; chown -h 7:7 link');
          await copyOnce('upload', (made) =>
            assert.equal(inode(made) === inode(backup), type === 'ext4'),
          );
          assert.equal(comparable(treeOf(backup)), comparable(expected));
        }
        assert.deepEqual(
          engine.names.filter((name) => name.includes('.skein-')),
          type === 'ext4' ? ['data.skein-capture-rec'] : [],
        );
        await copyOnce('later');
        assert.deepEqual(copies, ['exec before', 'exec after', 'upload', 'later']);
      },
    );
  }

  test('[VND13] a mirror gives way to the volume, between captures and during an upload', async (t) => {
    const { engine, path, captures, capture, copy } = await setUp(t, 16 << 20);
    const mirrorBytes = (): number | undefined => captures.report[0]?.mirrorBytes;
    const fillDisk = (): string => shell(path, 'head -c 5600K /dev/urandom >more');
    shell(path, 'head -c 5M /dev/urandom >big');
    await (await copy())[Symbol.asyncDispose]();
    assert.equal(mirrorBytes(), 5 << 20);
    fillDisk();
    const mirror = engine.pathOf('data.skein-capture-rec');
    await until('the mirror is deleted', WAIT_MS, () => !existsSync(join(mirror, 'big')));
    await assert.rejects(copy(), /its local mirror does not fit: .*"docker image prune --all"/);
    assert.deepEqual([mirrorBytes(), readdirSync(mirror)], [0, []]);

    shell(path, 'rm more');
    {
      await using backup = await capture();
      fillDisk();
      await until('the backup is stopped', WAIT_MS, () => backup.lost.aborted);
      assert.ok(existsSync(join(mirror, 'big')), 'it stays until its reader has ended');
    }
    await until('the mirror is deleted', WAIT_MS, () => !existsSync(join(mirror, 'big')));
    shell(path, 'rm more');
    await assert.rejects(capture(), /almost full.* Attempts are at least 30s apart/);
  });

  test('[VND14] after a pause that was too long, only a user or another max_pause causes the next', async (t) => {
    const { engine, capture, copy } = await setUp(t);
    engine.onCall = (call) => (call === 'pause db' ? sleep(50) : undefined);
    const pauses = (): number => engine.calls.filter((call) => call === 'pause db').length;
    const counts = [];
    for (const attempt of [
      () => copy({ maxPauseMs: 1 }),
      () => copy({ maxPauseMs: 1 }),
      () => capture({ maxPauseMs: 1 }),
      () => capture({ maxPauseMs: 1 }),
      () => capture({ maxPauseMs: 1, isRequested: true }),
    ]) {
      await assert.rejects(attempt(), /longer pause than 0.001s .* set "pause: false" under/);
      counts.push(pauses());
    }
    assert.deepEqual(counts, [1, 1, 2, 2, 3]);
    await using _ = await copy();
  });

  test('[VND15] a capture reports its pause and the bytes that it has written', async (t) => {
    const { engine, path, captures, capture } = await setUp(t, 16 << 20);
    // The first capture is not counted.
    await (await capture())[Symbol.asyncDispose]();
    shell(path, 'head -c 1M /dev/urandom >still');
    await sleep(1200);
    engine.onCall = (call) => void (call === 'pause db' && shell(path, 'head -c 8K still >new'));
    await using _ = await capture();
    const [{ backups, copies } = assert.fail()] = captures.report;
    assert.deepEqual([backups?.dailyBytes, copies], [(1 << 20) + 8192, undefined]);
    assert.notEqual(durationMs(backups?.pause), 0);
  });

  test('[VND8] the guard unpauses when its process is killed, and a restart does too', async (t) => {
    const { engine, leftovers, pauses } = await setUp(t);
    const script = `const { startGuard } = await import(process.argv[1]);
      await startGuard(process.argv[2], ['db'], 600000); console.log(); setInterval(() => {}, 1000)`;
    const args = ['-e', script, import.meta.resolve('./pause-guard.ts'), engine.socket];
    const node = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
    t.after(() => node.kill('SIGKILL'));
    await once(node.stdout, 'data');
    engine.run('db', 'data', { isPaused: true });
    node.kill('SIGKILL');
    await until('the guard unpauses', WAIT_MS, () => engine.calls.includes('unpause db'));

    engine.run('other', 'data', { isPaused: true });
    await leftovers.add('paused', 'other');
    await pauses.recover(t.signal);
    assert.deepEqual([engine.calls.at(-1), await leftovers.list('paused')], ['unpause other', []]);
  });

  test('[VND8] a guard that is dismissed after its time leaves the next pause alone', async (t) => {
    const { engine } = await setUp(t);
    engine.run('db', 'data', { isPaused: true });
    const guard = await startGuard(engine.socket, ['db', 'next'], 1);
    await until('the guard acts', WAIT_MS, () => engine.calls.length > 0);
    guard.dismiss();
    // The engine handles the guard's last request before this one.
    await setPaused(engine.socket, 'next', 'unpause');
    engine.run('next', 'data', { isPaused: true });
    await sleep(1000);
    assert.deepEqual(engine.calls, ['unpause db']);
  });

  test('[VND10] a pass without progress fails', async (t) => {
    const { path: source } = await setUp(t);
    const silent = new Duplex({ read: () => undefined, write: (_data, _encoding, done) => done() });
    const to = { connect: async () => silent, compress: false, hasHardLinks: false };
    const found = await survey(source, markNow(), [], t.signal);
    const pass = {
      source,
      survey: found,
      changes: undefined,
      to,
      isLive: true,
      lowPriority: false,
    };
    await assert.rejects(runPass({ ...pass, stallMs: 200 }, t.signal), /no progress for 0.2s/);
  });

  test('[VND2] files count as changed after the clock was set back', async (t) => {
    const { path } = await setUp(t);
    shell(path, 'touch file');
    const now = markNow();
    const changes = async (clockOffsetMs: number) => {
      const mark = { atMs: now.atMs + 3_600_000, clockOffsetMs };
      const baseline = baselineOf(await survey(path, mark, [], t.signal));
      return changesSince(baseline, await survey(path, now, [baseline], t.signal))?.paths;
    };
    assert.deepEqual(await changes(now.clockOffsetMs), []);
    assert.deepEqual(await changes(now.clockOffsetMs + 7_200_000), ['./file']);
  });
});
