import assert from 'node:assert/strict';
import { mkdtempDisposable, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { dataRootsOf } from '../../base/kit/engine-info.ts';
import { silentLog } from '../../log.ts';
import { Disks } from './disks.ts';

test('[PRB11] [PL82] a node announces each change of level once, and keeps the start time', async (t) => {
  t.mock.timers.enable({ apis: ['setInterval', 'Date'] });
  const space = { bsize: 1 << 20, blocks: 1e6, bfree: 5e5, bavail: 5e5, files: 1e6, ffree: 1e5 };
  const spaceOf = () => Promise.resolve(space);
  const disks = new Disks({
    hasFailed: async () => false,
    directory: '/',
    engineSocket: undefined,
    log: silentLog,
    spaceOf,
  });
  const announced: string[] = [];
  const readings: string[] = [];
  using _ = await disks.watch(
    () => announced.push(disks.plugins[0]?.name ?? 'fine'),
    ([plugin]) => readings.push(plugin?.name ?? 'fine'),
  );
  const after = async (change: Partial<typeof space>): Promise<string[]> => {
    Object.assign(space, change);
    t.mock.timers.tick(10_000);
    await nextTurn();
    return announced.splice(0);
  };
  assert.deepEqual(await after({ bavail: 0, bfree: 5000 }), ['state low'], 'root has 5 GB left');
  assert.deepEqual(await after({ bfree: 60 }), ['state full']);
  assert.deepEqual(await after({ bfree: 100 }), []);
  assert.deepEqual(readings, ['fine', 'state low', 'state full', 'state full']);
  assert.deepEqual(await after({ bavail: 11e4, bfree: 11e4 }), ['state low']);
  assert.equal(disks.low[0]?.sinceMs, 10_000);
  assert.deepEqual(await after({ bavail: 13e4, bfree: 13e4 }), ['fine']);
  assert.deepEqual(await after({ ffree: 0 }), ['state full']);
  assert.deepEqual(await after({ files: 0 }), ['fine']);
});

test('[PRB11] a state directory that cannot be written counts as full', async () => {
  const disks = new Disks({
    directory: '/state',
    engineSocket: undefined,
    log: silentLog,
    spaceOf: async () => ({ bsize: 1 << 30, blocks: 9, bfree: 9, bavail: 9, files: 0, ffree: 0 }),
    hasFailed: async () => true,
  });
  await disks.read();
  assert.partialDeepStrictEqual(disks.low, [{ kind: 'state', full: true, isUnwritable: true }]);
});

test("[PRB11] containerd's disk counts if it has Docker's images", async () => {
  await using store = await mkdtempDisposable(join(tmpdir(), 'skein-disks-'));
  const config = join(store.path, 'config.toml');
  await writeFile(config, `#root = "/"\nroot = "${store.path}"\n`);
  const info = { DockerRootDir: '/', Containerd: { Address: '/run/containerd/containerd.sock' } };
  assert.deepEqual(dataRootsOf(info, config), ['/']);
  const roots = dataRootsOf(
    { ...info, DriverStatus: [['driver-type', 'io.containerd.snapshotter.v1']] },
    config,
  );
  let free = 5;
  const disks = new Disks({
    directory: '/state',
    engineSocket: 'engine.sock',
    log: silentLog,
    dataRoots: async () => roots,
    spaceOf: async (path) => {
      const bfree = path === store.path ? free : 9;
      return { bsize: 1 << 30, blocks: 9, bfree, bavail: bfree, files: 0, ffree: 0 };
    },
    hasFailed: async () => false,
  });
  assert.equal((await disks.read())[1]?.path, '/');
  free = 0;
  assert.equal((await disks.read())[1]?.path, store.path);
  assert.partialDeepStrictEqual(disks.low, [{ kind: 'docker', full: true }]);
});
