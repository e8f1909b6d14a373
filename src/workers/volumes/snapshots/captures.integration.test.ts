/** Captures and backups of pooled volumes, with real btrfs in a loop file and real restic. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, statfsSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { needsRestic } from '../../../../test/support/backup-programs.ts';
import { longTest } from '../../../../test/support/long.ts';
import { until } from '../../../../test/support/until.ts';
import { settle, WAIT_MS } from '../../../../test/support/volume-nodes.ts';
import { usageOf } from '../../../shared/host/pool/btrfs.ts';
import { TARGET_ID_FILE } from '../../../shared/model/backups/backups.ts';
import { BackupRepository, RestoreOrder } from '../../../shared/wire/gen/backups.ts';
import { restore } from '../backup/index.ts';
import { Captures } from '../capture/captures.ts';
import { Leftovers } from '../leftovers.ts';
import { Pauses } from '../capture/pause.ts';
import { markNow } from '../survey.ts';
import { FakeEngine, whyNoDisk } from '../testing/fake-engine.ts';
import { leadBackup } from '../testing/lead-backup.ts';
import { describeTree, shell, whyNoCopies } from '../testing/trees.ts';
import type { Capture, CaptureRequest, VolumeTools } from '../tools.ts';
import { baseName, snapshotsBeside } from './bases.ts';
import { VolumeSnapshot } from './capture.ts';

const MIB = 1 << 20;
const CALLS = ['exec before', 'pause db', 'unpause db', 'exec after'];
const refOf = (name: string) => ({ name, recordId: name, epoch: 1 });

async function setUp(t: TestContext, bytes = 256 * MIB) {
  const engine = await FakeEngine.start();
  const leftovers = new Leftovers(engine.directory);
  const pauses = new Pauses(engine, engine.socket, leftovers);
  const options = { engine, markersDir: undefined, pauses, leftovers };
  const all: Captures[] = [];
  const start = (): Captures => {
    const captures = new Captures({ ...options, log: () => undefined, onChange: () => undefined });
    all.push(captures);
    return captures;
  };
  t.after(async () => {
    for (const each of all) await each.close();
    engine[Symbol.dispose]();
  });
  const pool = await engine.addPool(bytes);
  const captures = start();
  const { path } = await engine.create('data', {}, 'pool');
  engine.run('db', 'data');
  const capture = (request: Partial<CaptureRequest> = {}) => {
    const hooks = { before: ['before'], after: ['after'] };
    const usual = { purpose: 'backup', pause: true, maxPauseMs: WAIT_MS } as const;
    return captures.capture({ ...usual, ...hooks, volumes: [refOf('data')], ...request }, t.signal);
  };
  return { engine, leftovers, pool, path, captures, capture, start };
}

const treesOf = ({ directories }: Capture): string[] =>
  directories.map((directory) => describeTree(join(directory, '_data')));

const ctimesIn = (root: string): string[] => shell(root, 'stat -c %z recent still').split('\n');

/** As a transfer to that node leaves it. */
function addBase(data: string, nodeId: string, takenMs = Date.now()): string {
  const name = baseName({ nodeId, takenMs, comparedMs: takenMs, move: '' });
  shell(
    dirname(data),
    `mkdir -p snapshots/${name}; btrfs subvolume snapshot -r _data snapshots/${name}/_data`,
  );
  return name;
}

describe(
  'captures in a pool',
  { skip: whyNoCopies() || whyNoDisk('btrfs'), concurrency: true },
  () => {
    test('[VND30] a snapshot is taken in a pause, and a backup does not delay a copy', async (t) => {
      const { engine, path, capture } = await setUp(t);
      const paths = [path];
      let expected: string[] = [];
      engine.onCall = (call) => {
        for (const each of paths) shell(each, `echo ${engine.calls.length} >row`);
        if (call === 'pause db') expected = paths.map(describeTree);
      };
      {
        await using backup = await capture();
        assert.deepEqual(engine.calls.splice(0), CALLS);
        const backedUp = expected;
        await using copy = await capture({ purpose: 'copy', before: [], after: [] });
        assert.deepEqual([treesOf(backup), treesOf(copy)], [backedUp, expected]);
        assert.deepEqual(engine.calls.splice(0), ['pause db', 'unpause db']);
        for (const { directories } of [backup, copy])
          assert.throws(() => writeFileSync(join(directories[0] ?? '', '_data/row'), ''), /EROFS/);
      }
      const volumes = [refOf('data')];
      for (const place of ['pool', 'docker'] as const) {
        paths.unshift((await engine.create(place, {}, place)).path);
        volumes.unshift(refOf(place));
        await using several = await capture({ volumes, before: [], after: [] });
        assert.deepEqual(engine.calls.splice(0), ['pause db', 'unpause db']);
        assert.deepEqual(treesOf(several), expected);
      }
      assert.deepEqual(readdirSync(snapshotsBeside(path)), []);
    });

    longTest(
      '[VND38] a second backup reads only changed files, and restores outside a pool',
      needsRestic,
      async (t) => {
        const { engine, path, captures } = await setUp(t);
        const location = join(engine.directory, 'vault');
        mkdirSync(location);
        writeFileSync(join(location, TARGET_ID_FILE), 'id\n');
        const repository = BackupRepository.create({
          location,
          targetId: 'id',
          path: 'data',
          password: 'secret',
        });
        const read: string[] = [];
        const tools: VolumeTools = {
          capture: async (request, signal) => {
            const capture = await captures.capture(request, signal);
            const dispose = async (): Promise<void> => {
              // Only what restic has read is in the snapshot's page cache.
              read.push(
                shell(
                  join(capture.directories[0] ?? '', '_data'),
                  `fincore -nb -o PAGES,FILE * | awk '$1 { printf "%s ", $2 }'`,
                ),
              );
              await capture[Symbol.asyncDispose]();
            };
            return { ...capture, [Symbol.asyncDispose]: dispose };
          },
          exec: (...call) => captures.exec(...call),
          hostPath: (each) => each,
          directory: engine.directory,
          log: () => undefined,
        };
        const backUp = async (): Promise<string> => {
          const result = await leadBackup(tools, { ...refOf('data'), repository }, t.signal);
          assert.equal(result.error, '');
          return result.id;
        };
        shell(
          path,
          'for name in changed still; do head -c 1M /dev/urandom >$name; done; chown 9:9 .',
        );
        await settle();
        await backUp();
        shell(path, 'echo row 1<>changed');
        await settle();
        await backUp();
        const snapshotId = await backUp();
        assert.deepEqual(read, ['changed still ', 'changed ', '']);

        const directory = join(engine.directory, 'restored');
        mkdirSync(join(directory, '_data'), { recursive: true });
        const order = RestoreOrder.encode({ repository, snapshotId, bytes: 0 });
        await restore(tools, { volume: { restore: order }, directory }, t.signal, () => undefined);
        assert.equal(describeTree(join(directory, '_data')), describeTree(path));
      },
    );

    longTest(
      '[VND38] a file that was written during the snapshot looks changed to the next backup',
      async (t) => {
        const { path, captures } = await setUp(t);
        shell(path, 'echo row >still');
        await settle();
        await using snapshot = await VolumeSnapshot.prepare(
          captures.snapshots,
          path,
          'backup',
          t.signal,
        );
        const mark = markNow();
        shell(path, 'echo row >recent; echo row >log; chattr +a log');
        await snapshot.take();
        snapshot.mark = mark;
        await snapshot.finish(t.signal);
        const [theirs, ours] = [ctimesIn(path), ctimesIn(snapshot.path)];
        assert.deepEqual([ours[0] === theirs[0], ours[1] === theirs[1]], [false, true]);
        assert.equal(describeTree(snapshot.path), describeTree(path));
      },
    );

    longTest('[VND31] a nested subvolume fails a backup, after which the hook runs', async (t) => {
      const { engine, path, capture } = await setUp(t);
      shell(path, 'btrfs subvolume create inner');
      await assert.rejects(capture(), /contains the btrfs subvolume "inner"/);
      assert.deepEqual([engine.calls, readdirSync(snapshotsBeside(path))], [CALLS, []]);
    });

    longTest(
      '[VND35] snapshots are given up before they keep a volume from being overwritten',
      async (t) => {
        const { path, capture } = await setUp(t, 1024 * MIB);
        const overwrite = (part: number): string =>
          shell(
            path,
            `dd if=/dev/zero of=table bs=1M count=8 seek=${8 * part} conv=notrunc,fsync status=none`,
          );
        for (let part = 0; part < 70; part += 1) overwrite(part);
        addBase(path, 'b');
        const held = await capture();
        held.lost.addEventListener('abort', () => void held[Symbol.asyncDispose]());
        for (let part = 0; part < 70; part += 1) {
          overwrite(part);
          const { bavail, blocks } = statfsSync(path);
          if (bavail > blocks / 10) continue;
          await until(
            'the space is free again',
            WAIT_MS,
            () => statfsSync(path).bavail > blocks / 5,
          );
        }
        assert.match(String(held.lost.reason), /the pool is too full for snapshots: \d+ MiB free/);
        assert.deepEqual(readdirSync(snapshotsBeside(path)), []);

        const { bavail, bsize } = statfsSync(path);
        shell(path, `fallocate -l ${bavail * bsize - 120 * MIB} filler; sync -f .`);
        await assert.rejects(capture({ purpose: 'copy' }), /too full for snapshots/);
      },
    );

    longTest(
      '[VND35] snapshots are given up when only the space for metadata runs out',
      async (t) => {
        const { path, capture } = await setUp(t, 512 * MIB);
        // All unallocated space goes to data, and stays there because no block group becomes empty.
        shell(
          path,
          'n=0; while fallocate -l 2M big$n 2>/dev/null; do n=$((n + 1)); done; sync -f .',
        );
        shell(path, 'rm big*[02468]; sync -f .');
        await using held = await capture();
        for (let round = 0; (await usageOf(path)).metadataFreeBytes >= 10 * MIB; round += 1)
          shell(path, `head -c 1M /dev/urandom | split -a 3 -b 2000 - small${round}-; sync -f .`);
        await until('the snapshot is given up', WAIT_MS, () => held.lost.aborted);
        assert.match(String(held.lost.reason), /MiB free for metadata/);
        assert.ok((await usageOf(path)).freeBytes > 100 * MIB);
        shell(path, 'echo row >row; sync row');
      },
    );

    longTest(
      '[VND36] a new process deletes what a crash has left, and bases that have expired',
      async (t) => {
        const { engine, leftovers, path, captures, capture, start } = await setUp(t);
        const { path: copy } = await engine.create('other.skein-x', {}, 'pool');
        for (const purpose of ['backup', 'copy'] as const) await capture({ purpose });
        await captures.snapshots.incoming(copy, t.signal);
        await captures.close();
        shell(
          dirname(copy),
          'for name in received received/base received/_data; do btrfs subvolume create $name; done',
        );
        const kept = addBase(path, 'b');
        addBase(path, 'c', Date.now() - 49 * 3_600_000);
        const next = start();
        await next.recover(t.signal);
        assert.deepEqual(readdirSync(snapshotsBeside(path)), [kept]);
        assert.deepEqual(readdirSync(join(dirname(copy), 'received')), ['base']);
        assert.deepEqual(await leftovers.list('snapshots'), ['data']);
        await next.forget(refOf('data'));
        assert.deepEqual(
          [readdirSync(snapshotsBeside(path)), await leftovers.list('snapshots')],
          [[], []],
        );
      },
    );
  },
);
