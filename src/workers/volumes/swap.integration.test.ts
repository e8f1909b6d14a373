/** Swaps between Docker's directory and the pool, interrupted at each step. */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { RUNS_LONG } from '../../../test/support/long.ts';
import { linkFile } from '../../shared/host/docker/file-volumes.ts';
import { readMarker } from '../../shared/host/docker/volume-files.ts';
import { isSubvolume } from '../../shared/host/pool/btrfs.ts';
import { fileVolumeName } from '../../shared/model/data/file-volumes.ts';
import type { VolumePlace } from '../../shared/model/data/pool.ts';
import { TASK_ID_LABEL } from '../../shared/model/names.ts';
import { Directory, discard } from './directories.ts';
import type { VolumeEngine } from './engine.ts';
import { ownData } from './own-data.ts';
import { setAside, swap } from './swap.ts';
import { FakeEngine, whyNoDisk } from './testing/fake-engine.ts';

class Crash extends Error {}

/** Its steps are the moments before and after each call. */
function crashingAt(step: number, engine: FakeEngine): VolumeEngine {
  let steps = 0;
  const pass = (): void => {
    if ((steps += 1) >= step) throw new Crash();
  };
  return new Proxy(engine, {
    get:
      (target, key) =>
      async (...args: readonly unknown[]) => {
        pass();
        const result: unknown = await Reflect.apply(Reflect.get(target, key), target, args);
        pass();
        return result;
      },
  });
}

async function prepare(engine: FakeEngine, name: string, from: VolumePlace, to: VolumePlace) {
  writeFileSync(join((await engine.create(name, {}, from)).path, 'file'), 'old');
  const copy = await Directory.open(engine, name, 'new', to);
  writeFileSync(join(copy.path, 'file'), 'new');
  // Only the first label reaches the new volume (ANON14).
  const labels = { stack: 'shop', 'com.docker.volume.anonymous': '', [TASK_ID_LABEL]: 't1' };
  await copy.setState({ completedBy: 'job', labels });
  return { name, recordId: 'rec', epoch: 2, directory: 'new', asideDirectory: 'old' };
}

async function contentOf(engine: FakeEngine, name: string): Promise<string> {
  const { path, isPooled } = (await engine.find(name)) ?? assert.fail(`no volume ${name}`);
  assert.equal(await isSubvolume(path), isPooled);
  return `${readFileSync(join(path, 'file'), 'utf8')} in ${isPooled ? 'pool' : 'docker'}`;
}

/** Resolves with false if the work has ended before that step. */
const crashes = (work: Promise<unknown>): Promise<boolean> =>
  work.then(
    () => false,
    (error: unknown) => error instanceof Crash || Promise.reject(error),
  );

describe('swaps with a pool', { skip: whyNoDisk('btrfs') }, () => {
  for (const [from, to] of [
    ['docker', 'pool'],
    ['pool', 'docker'],
    ['pool', 'pool'],
  ] as const) {
    test(`[VND5] [POOL7] [ANON14] a swap from ${from} to ${to} can be repeated after a crash`, async (t) => {
      using engine = await FakeEngine.start();
      const pool = await engine.addPool();
      for (let step = 1, hasCrashed = true; hasCrashed; step += RUNS_LONG ? 1 : 7) {
        const name = `data${step}`;
        const order = await prepare(engine, name, from, to);
        engine.run('task', name);
        hasCrashed = await crashes(swap(crashingAt(step, engine), order, t.signal));
        assert.ok(await swap(engine, order, t.signal));
        assert.equal(await contentOf(engine, name), `new in ${to}`);
        assert.equal(await contentOf(engine, `${name}.skein-old`), `old in ${from}`);
        assert.deepEqual(await readMarker(engine.pathOf(name)), { record: 'rec', epoch: 2 });
        assert.equal(engine.containers.size, 0);
        if (from !== to) assert.deepEqual((await engine.find(name))?.labels, { stack: 'shop' });
        await discard(engine, name, 'old');
        await engine.remove(name);
        assert.deepEqual([engine.names, readdirSync(pool.volumesPath)], [[], []]);
      }
    });
  }

  test('[VND6] [POOL7] pooled data is set aside in the pool, also after a crash', async (t) => {
    using engine = await FakeEngine.start();
    await engine.addPool();
    for (let step = 1, hasCrashed = true; hasCrashed; step += RUNS_LONG ? 1 : 5) {
      const name = `data${step}`;
      const order = { ...(await prepare(engine, name, 'pool', 'pool')), directory: 'old' };
      hasCrashed = await crashes(setAside(crashingAt(step, engine), order, t.signal));
      await setAside(engine, order, t.signal);
      assert.equal(await contentOf(engine, `${name}.skein-old`), 'old in pool');
      assert.equal(await engine.find(name), undefined);
    }
  });

  test('[POOL7] a container that is not a task stops a swap before any change', async (t) => {
    using engine = await FakeEngine.start();
    await engine.addPool();
    for (const from of ['docker', 'pool'] as const) {
      const order = await prepare(engine, from, from, 'pool');
      engine.run('shell', from, { isTask: false, writes: false });
      await assert.rejects(swap(engine, order, t.signal), /container shell/);
      assert.equal(await contentOf(engine, from), `old in ${from}`);
      assert.ok(!existsSync(engine.pathOf(`${from}.skein-old`)));
    }
  });
});

test('a former home keeps neither a container that never started nor its empty volume', async (t) => {
  using engine = await FakeEngine.start();
  writeFileSync(join((await engine.create('data')).path, 'file'), 'old');
  engine.unstarted.add('data');
  await setAside(engine, { name: 'data', recordId: 'rec', epoch: 2, directory: 'old' }, t.signal);
  assert.deepEqual([engine.names, engine.unstarted.size], [['data.skein-old'], 0]);
  assert.equal(await contentOf(engine, 'data.skein-old'), 'old in docker');
});

test("[DOC159] a single file's volume is created when it is needed, and is set aside with the file", async (t) => {
  using engine = await FakeEngine.start();
  const home = { engine, markersDir: undefined };
  const ref = { name: fileVolumeName('shop', './file'), recordId: 'rec', epoch: 1 };
  await assert.rejects(ownData(home, { ...ref, name: 'shop_data' }), /shop_data is missing/);
  const { path, labels } = await ownData(home, ref);
  assert.deepEqual(Object.values(labels), ['shop']);
  assert.deepEqual(await readMarker(path), { record: 'rec', epoch: 1 });
  for (const name of ['file', 'sent']) writeFileSync(join(engine.directory, name), 'live');
  await linkFile(path, join(engine.directory, 'file'));
  await setAside(engine, { ...ref, epoch: 2, directory: 'old' }, t.signal);
  assert.equal(await contentOf(engine, `${ref.name}.skein-old`), 'live in docker');
});
