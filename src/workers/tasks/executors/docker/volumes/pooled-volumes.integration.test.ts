/** Tasks on volumes in a pool, on a real engine. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync, renameSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { longTest } from '../../../../../../test/support/long.ts';
import { snapshot } from '../../../../../shared/host/pool/btrfs.ts';
import { removeVolume } from '../../../../../shared/host/pool/volumes.ts';
import { Cancellation } from '../../../../../shared/host/tasks/cancellation.ts';
import { POOL_LABEL } from '../../../../../shared/model/data/pool.ts';
import { EPOCH_LABEL, RECORD_LABEL } from '../../../../../shared/model/data/volume-guard.ts';
import { Task } from '../../../../../shared/wire/gen/objects.ts';
import { MountType } from '../../../../../shared/wire/gen/types.ts';
import { whyNoDisk } from '../../../../volumes/testing/fake-engine.ts';
import { testPool } from '../../../../volumes/testing/pool.ts';
import { DependencyStore } from '../../../core/dependencies.ts';
import type { Controller, Executor } from '../../executor.ts';
import { dockerExecutor } from '../executor.ts';
import { IMAGE, OwnEngine, whyNoEngine } from '../testing/own-engine.ts';

const LOG = { info: () => undefined, warn: () => undefined };
const skip = (await whyNoEngine()) ?? whyNoDisk('btrfs');

/** The image has files in /etc. */
async function prepared(executor: Executor, id: string, source = 'data'): Promise<Controller> {
  const labels = { [RECORD_LABEL]: 'record1', [EPOCH_LABEL]: '1', [POOL_LABEL]: 'true' };
  const mounts = [{ type: MountType.VOLUME, source, target: '/etc', volumeOptions: { labels } }];
  const value = { image: IMAGE, command: ['sleep', '999'], stopSignal: 'SIGKILL', mounts };
  const spec = { runtime: { case: 'container', value } } as const;
  const task = Task.create({
    id,
    nodeId: 'node1',
    slot: 1,
    serviceAnnotations: { name: 'db' },
    spec,
  });
  const controller = executor.controller(task, new DependencyStore().viewFor(task));
  await controller.prepare(new Cancellation());
  return controller;
}

longTest(
  '[POOL1] [POOL4] [POOL7] a task starts on the current data of a new pooled volume',
  { skip },
  async (t) => {
    await using engine = await OwnEngine.start();
    const { docker, directory, socketPath } = engine;
    const { pool } = await testPool(join(directory, 'data'));
    const options = {
      socketPath,
      pull: 'missing',
      labels: {},
      markersDir: join(directory, 'markers'),
    } as const;
    const executor = dockerExecutor({ nodeId: 'node1', hostname: 'a' }, options, LOG);
    await using _ = { [Symbol.asyncDispose]: () => executor.close() };
    const at = (path: string): string => join(pool.volumesPath, 'data', path);

    const old = await prepared(executor, 'old');
    await old.start(new Cancellation());
    assert.match(readFileSync(at('_data/passwd'), 'utf8'), /^root:/);
    assert.match(readFileSync(at('skein.json'), 'utf8'), /record1/);
    assert.deepEqual({ ...(await docker.getVolume('data').inspect()).Labels }, {});

    renameSync(at('_data'), at('former'));
    await snapshot(at('former'), at('_data'), { readOnly: false });
    writeFileSync(at('_data/current'), '');
    const next = await prepared(executor, 'next');
    const waits = { name: 'TemporaryError', message: /still has the former data/ };
    await assert.rejects(next.start(new Cancellation()), waits);
    await old.remove();
    await next.start(new Cancellation());
    assert.ok(readdirSync(join(directory, 'data/volumes/data/_data')).includes('current'));

    const removal = { docker, name: 'data', abortSignal: t.signal };
    await assert.rejects(removeVolume(removal), { statusCode: 409 });
    await next.remove();
    await removeVolume(removal);
    assert.deepEqual(readdirSync(pool.volumesPath), []);

    const { bavail, bsize } = statfsSync(pool.path);
    execFileSync('fallocate', [
      '-l',
      String(bavail * bsize - (8 << 20)),
      join(pool.path, 'filler'),
    ]);
    await (await prepared(executor, 'outside', 'other')).remove();
    assert.deepEqual({ ...(await docker.getVolume('other').inspect()).Options }, {});
  },
);
