/** Pools on real loop devices. Each test has its own directory in the place of Docker's data root. */
import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import * as fs from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { describe, test, type TestContext } from 'node:test';
import { Worker } from 'node:worker_threads';
import { longTest } from '../../../../test/support/long.ts';
import { until } from '../../../../test/support/until.ts';
import { whyNoDisk } from '../../../workers/volumes/testing/fake-engine.ts';
import { unitText } from './boot.ts';
import { createSubvolume, parseUsage, runTool, snapshot, usageOf } from './btrfs.ts';
import { readConfig } from './config.ts';
import { requireEmptyDevice } from './device.ts';
import { watchGrowth } from './growth-watch.ts';
import { growFor, poolLimitText } from './growth.ts';
import { deleteOrphans } from './orphans.ts';
import { Pool } from './pool.ts';
import {
  createPool,
  growPool,
  loopOf,
  removePool,
  requireBtrfs,
  unreservedBytes,
} from './setup.ts';
import { poolStatus } from './status.ts';

const MIB = 2 ** 20;
const FILE = { kind: 'file', bytes: 256 * MIB } as const;

const sh = (script: string, ...args: readonly string[]): string =>
  execFileSync('sh', ['-ec', script, 'sh', ...args], { encoding: 'utf8', stdio: 'pipe' }).trim();

const named =
  (...names: readonly string[]) =>
  () =>
    Promise.resolve(new Set(names));

function host(t: TestContext) {
  const top = fs.mkdtempSync(join(tmpdir(), 'skein-pool-'));
  const root = join(top, `docker's "root" 100%`);
  fs.mkdirSync(root);
  const pool = new Pool(root);
  const [loops, mounts] = [new Array<string>(), [pool.path]];
  t.after(() => {
    // A mount namespace that another test creates meanwhile inherits the pool, and keeps its file's disk busy.
    for (const path of mounts) spawnSync('umount', ['--lazy', path]);
    for (const loop of loops) sh('losetup --detach "$1"', loop);
    fs.rmSync(top, { recursive: true });
  });
  let files = 0;
  /** Returns a new loop device and its file. */
  const device = (mib = 300): [string, string] => {
    const file = join(top, `disk${(files += 1)}`);
    const loop = sh('truncate -s "$2M" "$1"; losetup --find --show "$1"', file, String(mib));
    loops.push(loop);
    return [loop, file];
  };
  const mount = (type: string, path: string, { options = 'defaults', mib = 300 } = {}): string => {
    const [loop] = device(mib);
    sh('mkdir -p "$3"; "mkfs.$1" -q "$2"; mount -o "$4" "$2" "$3"', type, loop, path, options);
    mounts.push(path);
    return loop;
  };
  const warnings: string[] = [];
  const status = async (...names: readonly string[]) =>
    (await poolStatus(root, { pooled: named(...names), warn: (text) => warnings.push(text) })) ??
    assert.fail('no pool');
  /** Creates a volume's directory with one file, and returns that file. */
  const write = async (name: string, text: string): Promise<string> => {
    await pool.createDirectory(name);
    const file = join(pool.volumesPath, name, '_data/file');
    fs.writeFileSync(file, text);
    return file;
  };
  return { top, root, pool, file: `${pool.path}.img`, device, mount, status, warnings, write };
}

test("[POOL9] the usage of a pool whose chunks are all allocated is read from btrfs's output", () => {
  const text = `Overall:
    Device size:\t\t  1000000
    Device unallocated:\t\t  2000
    Free (estimated):\t\t  300000\t(min: 299000)
    Free (statfs, df):\t\t  299000
    Metadata ratio:\t\t  2.00
    Global reserve:\t\t  5000\t(used: 0)

Data,single: Size:800000, Used:500000 (62.50%)
Metadata,DUP: Size:90000, Used:80000 (88.89%)
System,DUP: Size:8000, Used:16 (0.20%)`;
  assert.deepEqual(parseUsage(text), {
    sizeBytes: 1_000_000,
    dataBytes: 500_000,
    freeBytes: 299_000,
    metadataBytes: 80_000,
    metadataFreeBytes: 6000,
  });
  assert.throws(() => parseUsage('Overall:'), /cannot read the output/);
});

test('[POOL12] the settings that the first version with pools has stored are still read', async (t) => {
  const { root, pool } = host(t);
  fs.writeFileSync(`${pool.path}.json`, '{"kind":"device","source":"/dev/sdb","uuid":"0b0e"}\n');
  assert.deepEqual(await readConfig(root), { kind: 'device', source: '/dev/sdb', uuid: '0b0e' });
  fs.writeFileSync(`${pool.path}.json`, '{"kind":');
  await assert.rejects(createPool(root, FILE), /it is damaged/);
});

test('[POOL3] the lock excludes another thread, and ends with its thread', async (t) => {
  const { root, pool } = host(t);
  const code = `const { Pool } = require(${JSON.stringify(join(import.meta.dirname, 'pool.ts'))});
    const { parentPort, workerData } = require('node:worker_threads');
    new Pool(workerData).exclusively(() => new Promise((end) => parentPort.on('message', end).postMessage('held')));`;
  const thread = new Worker(code, { eval: true, workerData: root });
  await once(thread, 'message');
  const { status } = spawnSync('flock', ['--nonblock', pool.lockFile, 'true']);
  await Promise.all([pool.exclusively(() => Promise.resolve()), thread.terminate()]);
  assert.equal(status, 1);
});

describe('pools', { skip: whyNoDisk('btrfs') }, () => {
  test('[POOL12] [POOL8] a file is mounted again, once, with direct I/O and without discards', async (t) => {
    const { root, pool, file, status, write } = host(t);
    await createPool(root, FILE);
    const data = await write('db', 'rows');
    sh('umount "$1"', pool.path);
    assert.deepEqual(fs.readdirSync(pool.path), []);
    await Promise.all([pool.requireMounted(), new Pool(root).requireMounted()]);
    assert.equal(fs.readFileSync(data, 'utf8'), 'rows');
    assert.equal(sh('losetup --associated "$1" | wc -l', file), '1');
    const loop = basename((await loopOf(file))?.device ?? '');
    assert.equal(
      sh('cat "$1/loop/dio" "$1/queue/discard_max_bytes"', `/sys/block/${loop}`),
      '1\n0',
    );
    spawnSync('fstrim', [pool.path]);
    assert.equal(await unreservedBytes(file), 0);
    const { kind, fault, sizeBytes, hasDirectIo } = await status('db');
    assert.deepEqual([kind, fault, sizeBytes, hasDirectIo], ['file', '', FILE.bytes, true]);
  });

  test('[POOL2] a pool that cannot be mounted says why, and nothing is written beneath it', async (t) => {
    const { root, pool, file, status, write } = host(t);
    await createPool(root, FILE);
    await write('db', 'rows');
    sh('umount "$1"; mv "$2" "$2.away"', pool.path, file);
    assert.match((await status('db')).fault, /is not mounted: .*No such file/);
    for (const change of ['createDirectory', 'createData', 'deleteDirectory'] as const)
      await assert.rejects(pool[change]('db'), /is not mounted/);
    assert.deepEqual(fs.readdirSync(pool.path), []);
    fs.renameSync(`${file}.away`, file);
    assert.equal((await status('db')).fault, '');
    sh('mount -o remount,ro "$1"', pool.path);
    assert.match((await status('db')).fault, /is read-only/);
  });

  test('[POOL14] systemd accepts the unit, which runs before Docker and does not hold it up', (t) => {
    const { top, root } = host(t);
    const uuid = '0b0e7a52-5c1d-4f0e-9a57-3f0c4d1e2a6b';
    const text = unitText(root, { kind: 'device', source: '/dev/sdb', uuid });
    const device = sh('systemd-escape --path --suffix=device "$1"', `/dev/disk/by-uuid/${uuid}`);
    for (const line of [`After=${device}`, 'Before=docker.service', 'WantedBy=docker.service'])
      assert.ok(text.split('\n').includes(line), line);
    fs.writeFileSync(join(top, 'skein-pool.service'), text);
    assert.equal(sh('systemd-analyze verify "$1" 2>&1', join(top, 'skein-pool.service')), '');
  });

  test('[POOL8] [POOL18] holes in the file are filled, or reported while the disk has no room', async (t) => {
    const { root, file, mount, status, warnings } = host(t);
    mount('ext4', root, { mib: 400 });
    await assert.rejects(createPool(root, { kind: 'file', bytes: 340 * MIB }), /must leave/);
    assert.deepEqual(fs.readdirSync(root), ['lost+found']);
    await createPool(root, FILE);
    // As a discard does. btrfs has nothing there yet.
    sh('fallocate --punch-hole --offset 200M --length 40M "$1"', file);
    sh('fallocate --length 90M "$1/filler"', root);
    assert.ok((await status()).unreservedBytes > 30 * MIB);
    assert.match(warnings.join(), /cannot reserve/);
    fs.rmSync(join(root, 'filler'));
    sh('sync -f "$1"', root);
    assert.equal((await status()).unreservedBytes, 0);
  });

  test('[POOL3] [POOL19] data that Docker has forgotten is kept apart, reported, and deleted on request', async (t) => {
    const { root, pool, status, write } = host(t);
    await createPool(root, FILE);
    const [directory, live] = [join(pool.volumesPath, 'db'), await write('live', 'kept')];
    await write('db', 'old');
    await createSubvolume(join(directory, 'snapshots'));
    await snapshot(join(directory, '_data'), join(directory, 'snapshots/1'), { readOnly: true });
    await pool.createDirectory('unfinished');
    assert.deepEqual((await status('live')).orphans, [directory]);
    assert.deepEqual(fs.readdirSync(pool.volumesPath).toSorted(), ['db', 'live']);
    await pool.createDirectory('db');
    assert.deepEqual(fs.readdirSync(directory, { recursive: true }), ['_data']);
    const { orphans } = await status('live', 'db');
    assert.deepEqual(
      orphans.map((path) => fs.readFileSync(join(path, '_data/file'), 'utf8')),
      ['old'],
    );
    await assert.rejects(removePool(root, named('db')), /has the volumes db/);
    await assert.rejects(removePool(root, named()), /has data that no volume uses/);
    const others = [join(pool.volumesPath, 'live'), join(pool.removedPath, '../volumes'), root];
    await deleteOrphans(pool, named('live', 'db'), [...orphans, ...others]);
    assert.deepEqual((await status('live', 'db')).orphans, []);
    assert.equal(fs.readFileSync(live, 'utf8'), 'kept');
  });

  test('[POOL5] [POOL16] [POOL17] a file grows, does not shrink, and is deleted with its empty pool', async (t) => {
    const { root, pool, file, status, write } = host(t);
    await assert.rejects(createPool(root, { kind: 'file', bytes: MIB }), /at least 256MiB/);
    await assert.rejects(
      createPool(root, FILE, () => Promise.reject(new Error('hidden'))),
      /hidden/,
    );
    assert.deepEqual(fs.readdirSync(root), []);
    await createPool(root, FILE);
    await assert.rejects(createPool(root, FILE), /has a pool already/);
    const data = await write('db', 'rows');
    await growPool(root, 400 * MIB);
    await assert.rejects(growPool(root, 300 * MIB), /cannot shrink/);
    await assert.rejects(growPool(root, undefined), /specify --size/);
    assert.deepEqual([(await status('db')).sizeBytes, await unreservedBytes(file)], [400 * MIB, 0]);
    assert.equal(fs.readFileSync(data, 'utf8'), 'rows');
    await pool.deleteDirectory('db');
    assert.equal(await removePool(root, named()), undefined);
    assert.deepEqual(fs.readdirSync(root), []);
  });

  test("[POOL11] a file grows for coming data, finishes after a crash, and leaves the host's room", async (t) => {
    const { root, pool, file, mount, status, write } = host(t);
    mount('ext4', root, { mib: 2500 });
    await createPool(root, FILE);
    const data = await write('db', 'rows');
    await growFor(data, 5000 * MIB);
    assert.match((await poolLimitText(data)) ?? '', /pool.* MiB of its disk.*node pool grow/);
    assert.equal(await poolLimitText(root), undefined);
    assert.equal((await status('db')).sizeBytes, FILE.bytes);
    sh('fallocate --length 320M "$1"', file);
    assert.equal((await status('db')).sizeBytes, 320 * MIB);
    await growFor(data, 600 * MIB);
    sh('fallocate --length 600M "$1.first"; sync -f "$1"', data);
    assert.ok((await status('db')).growableBytes > 0);
    await growFor(data, 600 * MIB);
    assert.match((await status('db')).growthObstacle, /must leave/);
    const { bavail, blocks } = fs.statfsSync(root);
    assert.ok(bavail >= 0.29 * blocks);
    assert.equal((await usageOf(pool.path)).sizeBytes, fs.statSync(file).size);
    assert.deepEqual([await unreservedBytes(file), fs.readFileSync(data, 'utf8')], [0, 'rows']);
  });

  longTest('[POOL11] a file grows for writes that are still in the page cache', async (t) => {
    const { root, pool, file, mount, write } = host(t);
    mount('ext4', root, { mib: 1500 });
    await createPool(root, FILE);
    const data = await write('db', 'rows');
    const watch = watchGrowth(pool, file);
    await runTool('dd', ['if=/dev/zero', `of=${data}`, 'bs=1M', 'count=110']);
    await until(
      'it has grown',
      25_000,
      async () => (await usageOf(pool.path)).sizeBytes > FILE.bytes,
    );
    using _ = setInterval(() => spawnSync('umount', [pool.path]), 100);
    await Promise.allSettled([watch]);
  });

  test('[POOL5] a kernel without btrfs is refused', async (t) => {
    const table = join(host(t).top, 'filesystems');
    fs.writeFileSync(table, 'nodev\ttmpfs\n\text4\n');
    await assert.rejects(requireBtrfs(table), /its kernel has no btrfs/);
  });

  test('[POOL6] only an empty device is formatted', async (t) => {
    const { top, root, device, mount } = host(t);
    const refused = async (path: string, why: RegExp): Promise<void> => {
      await assert.rejects(createPool(root, { kind: 'device', path }), why);
      assert.deepEqual(fs.readdirSync(root), []);
    };
    const [loop, file] = device();
    await refused(file, /is not a block device/);
    await refused(basename(loop), /is not an absolute path/);
    await refused(device(16)[0], /a pool needs 256MiB/);
    for (const [command, type] of [
      ['mkfs.ext4 -q "$1"', 'ext4'],
      ['mkswap "$1"', 'swap'],
      [String.raw`printf '\125\252' | dd of="$1" bs=1 seek=510 conv=fsync`, 'dos'],
    ] as const) {
      sh(command, loop);
      await refused(loop, new RegExp(`has a signature \\(${type}\\)`));
      assert.equal(
        sh('wipefs --noheadings --output TYPE "$1"; wipefs -qa "$1" >/dev/null', loop),
        type,
      );
    }
    {
      await using _ = await fs.promises.open(loop, fs.constants.O_EXCL);
      await refused(loop, /is in use/);
    }
    await refused(mount('ext4', join(top, 'mounted')), /has a signature/);
    const parted = sh('losetup --find --show --partscan "$1"', device()[1]);
    try {
      sh('addpart "$1" 1 2048 4096', parted);
      await refused(parted, /has partitions/);
    } finally {
      sh('delpart "$1" 1; losetup --detach "$1"', parted);
    }
  });

  // A real holder needs device-mapper or md, which not every kernel has.
  test('[POOL6] a device with a holder is refused', async (t) => {
    const { top, device } = host(t);
    const [loop] = device();
    const entry = join(top, sh('mountpoint --devno "$1"', loop));
    sh('mkdir "$2"; cp -r "$1/size" "$1/holders" "$2"', `/sys/block/${basename(loop)}`, entry);
    assert.equal(await requireEmptyDevice(loop, MIB, top), loop);
    fs.symlinkSync('../../dm-0', join(entry, 'holders/dm-0'));
    await assert.rejects(requireEmptyDevice(loop, MIB, top), /is used by dm-0/);
  });

  longTest('[POOL5] a pool that is mounted without checksums has a fault', async (t) => {
    const { root, pool, status } = host(t);
    await createPool(root, FILE);
    sh('mount -o remount,nodatacow "$1"', pool.path);
    assert.match((await status()).fault, /turns checksums off/);
  });

  longTest("[POOL10] a copy of the pool's file can be read as the manual says", async (t) => {
    const { root, pool, file, write } = host(t);
    await createPool(root, FILE);
    await write('db', 'rows');
    const other = host(t).pool.path;
    sh(
      'umount "$1"; cp "$2" "$3.img"; mkdir "$3"; mount -o loop,ro "$3.img" "$3"',
      pool.path,
      file,
      other,
    );
    assert.equal(fs.readFileSync(join(other, 'volumes/db/_data/file'), 'utf8'), 'rows');
  });

  longTest(
    '[POOL5] [POOL17] a pool on a device is found by its UUID, and grows with the device',
    async (t) => {
      const { root, pool, device, status, write } = host(t);
      const [loop, file] = device();
      await createPool(root, { kind: 'device', path: loop });
      const data = await write('db', 'rows');
      sh('umount "$1"', pool.path);
      await assert.rejects(growPool(root, undefined), /enlarge the device first/);
      sh('truncate -s 500M "$1"; losetup --set-capacity "$2"', file, loop);
      await growPool(root, undefined);
      assert.equal((await status('db')).sizeBytes, 500 * MIB);
      assert.equal(fs.readFileSync(data, 'utf8'), 'rows');
      await pool.deleteDirectory('db');
      await removePool(root, named());
      assert.equal(sh('wipefs "$1"', loop), '');
    },
  );

  longTest(
    '[POOL2] [POOL5] [POOL19] a pool in a directory needs its file system, with checksums',
    async (t) => {
      const { top, root, pool, mount, status, write } = host(t);
      const [disk, path] = [join(top, 'btrfs'), join(top, 'btrfs/skein')];
      const create = (at: string) => createPool(root, { kind: 'directory', path: at });
      await assert.rejects(create(path), /is not a directory/);
      mount('ext4', join(top, 'ext4'));
      await assert.rejects(create(join(top, 'ext4')), /is not on btrfs/);
      mount('btrfs', join(top, 'raw'), { options: 'nodatacow' });
      await assert.rejects(create(join(top, 'raw')), /turns checksums off/);
      const loop = mount('btrfs', disk);
      fs.mkdirSync(path);
      await assert.rejects(create(disk), /is not empty/);
      await create(path);
      const data = await write('db', 'rows');
      sh('umount "$1" "$2"; mkdir "$3"', pool.path, disk, path);
      assert.match((await status('db')).fault, /mount its file system/);
      sh('mount "$1" "$2"', loop, disk);
      assert.equal((await status('db')).fault, '');
      assert.equal(fs.readFileSync(data, 'utf8'), 'rows');
      sh('umount "$1" "$2"', pool.path, disk);
      assert.equal(await removePool(root, named()), path);
      sh('mount "$1" "$2"', loop, disk);
      assert.equal(fs.readFileSync(join(path, 'volumes/db/_data/file'), 'utf8'), 'rows');
    },
  );
});
