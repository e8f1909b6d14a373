/** A task has started on a directory, and its node is cut off before the leader learns of that. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MountType } from '../../../src/shared/wire/gen/types.ts';
import { alone } from '../leader/alone.ts';
import { EPOCH_MS, World } from '../world.ts';
import { VolumeCluster } from './cluster.ts';

const mounts = [{ type: MountType.BIND, source: '/srv/db', target: '/data' }];

for (const end of ['removed', 'scaled to zero']) {
  test(`[BIND23] a directory keeps its node when its service is ${end} before the first start is reported`, async () => {
    const world = new World(1n, undefined, EPOCH_MS);
    const cluster = new VolumeCluster(world, alone(world), 2);
    await cluster.open();
    cluster.onStart = (engine) => void (engine.isCutOff = true);
    await cluster.deploy('db', { mounts });
    await world.pass(60_000);
    cluster.onStart = () => undefined;
    const home = cluster.runsOn('db')[0] ?? assert.fail('db does not run');
    await (end === 'removed'
      ? cluster.remove('db')
      : cluster.deploy('db', { mounts, replicas: 0 }));
    await world.pass(10_000);
    await cluster.deploy('db', { mounts });
    await world.pass(60_000);
    home.isCutOff = false;
    await world.pass(60_000);
    assert.deepEqual(
      cluster.runsOn('db').map(({ id }) => id),
      [home.id],
    );
  });
}
