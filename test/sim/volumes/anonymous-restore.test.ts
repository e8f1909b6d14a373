/** The backup of an anonymous volume is restored in a cluster that has never had that volume. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LOCK, stackKey } from '../../../src/main/workloads/releases/stored.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import { beginPlanned } from '../../../src/main/workloads/volumes/backups/restore.ts';
import { putTarget } from '../../../src/main/workloads/volumes/backups/stored.ts';
import { listVolumes } from '../../../src/main/workloads/volumes/listing.ts';
import { cancelOperation } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { believeMounts } from '../../../src/main/workloads/volumes/node-data/reports.ts';
import { RestoreBackupRequest, StoredBackupTarget } from '../../../src/shared/wire/gen/backups.ts';
import { ReportMountsRequest } from '../../../src/shared/wire/gen/mounts.ts';
import { VolumeSnapshot } from '../../../src/shared/wire/gen/volume_records.ts';
import { mountsOf } from './engine.ts';
import { MovingCluster } from './moving-cluster.ts';

const VOLUME = 'a'.repeat(64);
const MOUNT = { volume: VOLUME, service: 'app', slot: 1, target: '/state', isDeclared: false };
const serviceLabels = { 'com.docker.stack.namespace': 'shop', 'com.skein.defaults': 'compose' };
const APP = { serviceLabels, mounts: [] };

async function open(seed = 1n) {
  const cluster = await MovingCluster.withDb({}, seed);
  const vault = StoredBackupTarget.create({ target: { id: 'vault', name: 'vault' } });
  await cluster.write((tx) => putTarget(tx, { ...vault, secretId: 'vault' }));
  /** What each task of `app` has found at the path. The simulated data of a backup is its ID. */
  const found: string[] = [];
  cluster.onStart = (engine, { task }) => {
    const mount = mountsOf(task).find(({ target }) => target === MOUNT.target);
    if (task.serviceAnnotations.name === 'app')
      found.push(engine.volumes.get(mount?.source ?? '') ?? 'nothing');
  };
  const restore = (names = [VOLUME], nodeId = '') => {
    const planned = names.map((name) => {
      const backup = { name, createdAt: {}, point: { stack: 'shop', anonymousMounts: [MOUNT] } };
      const [record] = cluster.records(name);
      const into = record === undefined ? { newName: name } : { recordId: record.id };
      const snapshot = VolumeSnapshot.create({ id: 'monday', name, target: 'vault' });
      return [RestoreBackupRequest.create({ backup, nodeId, ...into }), snapshot] as const;
    });
    return cluster.write((tx) => void beginPlanned(tx, cluster, planned));
  };
  return { cluster, found, restore };
}

test('[ANON25] a service that is deployed after the restore gets the data', async () => {
  for (const names of [[VOLUME], [VOLUME, 'named']]) {
    const { cluster, found, restore } = await open();
    await restore(names);
    await cluster.pass(60);
    await cluster.deploy('app', { serviceLabels, volume: 'named' });
    await cluster.pass(60);
    assert.deepEqual(found, ['monday']);
    const listed = cluster.stage.store.view((view) => listVolumes(view, () => undefined));
    const volume = listed.find(({ name }) => name === VOLUME);
    assert.deepEqual([volume?.usedBy, volume?.anonymousMount], [['app'], MOUNT]);
  }
});

test('[ANON25] a running service gets the data, even if it first writes during the restore or as it stops', async () => {
  for (const isLate of [false, true]) {
    const { cluster, found, restore } = await open();
    await cluster.deploy('app', APP);
    await cluster.pass(10);
    const { id: taskId, nodeId } = cluster.wanted('app')[0] ?? assert.fail();
    await restore();
    if (isLate) await cluster.until('the commit', () => cluster.record(VOLUME).epoch > 1);
    const writtenVolumes = [{ target: MOUNT.target, volume: 'b'.repeat(64) }];
    const report = ReportMountsRequest.create({ tasks: [{ taskId, writtenVolumes }] });
    await cluster.write((tx) => believeMounts(tx, nodeId, report, cluster.env));
    await cluster.pass(60);
    assert.deepEqual(found, ['nothing', 'monday']);
  }
});

test("[ANON25] the data joins the task's named volume, whether or not that is restored too", async () => {
  for (const seed of [1n, 2n, 3n, 4n]) {
    const { cluster, found, restore } = await open(seed);
    await cluster.deploy('app', { serviceLabels, volume: 'named', constraints: ['node.id==n2'] });
    await cluster.pass(10);
    await (seed === 1n ? restore([VOLUME], 'n3') : restore([VOLUME, 'named']));
    await cluster.pass(90);
    assert.deepEqual([found, cluster.where('app')], [['nothing', 'monday'], ['n2']]);
  }
});

test('[ANON25] a canceled restore leaves the service alone, and can be repeated', async () => {
  const { cluster, found, restore } = await open();
  await cluster.deploy('app', APP);
  await cluster.pass(10);
  await restore();
  await cluster.write((tx) => cancelOperation(tx, cluster.env, cluster.record(VOLUME).id));
  await cluster.pass(30);
  assert.deepEqual(found, ['nothing']);
  await restore();
  await cluster.pass(60);
  assert.deepEqual(found, ['nothing', 'monday']);
});

test('[ANON25] a restore that stops the whole stack starts the service once, with the data', async () => {
  const { cluster, found, restore } = await open();
  await cluster.deploy('app', APP);
  await cluster.pass(10);
  await restore([VOLUME, 'data']);
  await cluster.pass(90);
  assert.deepEqual(found, ['nothing', 'monday']);
  assert.equal(cluster.record(VOLUME).operation, undefined);
});

test('[BAK92] a restore is refused during a deploy of its stack, unless the volume is lost', async () => {
  const { cluster, restore } = await open();
  const lock = (atMs: number) =>
    cluster.write((tx) => {
      const holder = { author: 'ann', action: 'deploy', since: timestampOf(atMs) };
      const stored = { lockId: 'a', holder, renewedAt: timestampOf(atMs), undoRight: undefined };
      LOCK.put(tx, cluster.env.newId, stored, stackKey('shop'));
    });
  await lock(cluster.env.nowMs());
  await assert.rejects(
    restore(['data']),
    /the deploy of stack shop that ann started at .* is still running/,
  );
  assert.equal(cluster.record().operation, undefined);
  await cluster.pass(30);
  await restore(['data']);
  await cluster.settle();
  cluster.home().kill(true);
  await cluster.pass(60);
  await lock(cluster.env.nowMs());
  await restore(['data']);
});
