/** Volumes enter and leave pools. Each start of a task is checked for lost data and a second writer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { beginRestore } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { revert } from '../../../src/main/workloads/volumes/moves/revert.ts';
import { setMode } from '../../../src/main/workloads/volumes/operations.ts';
import {
  missingVolumeText,
  unusablePoolText,
} from '../../../src/shared/model/data/volume-guard.ts';
import { fallbacksOf, newestCopyOf } from '../../../src/shared/model/data/volume-moves.ts';
import {
  SetAsideDataReason,
  VolumeMode,
  VolumeOperationStep,
  VolumeSnapshot,
  VolumeStorage,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { NamedVolumeStatus } from '../../../src/shared/wire/gen/volumes.ts';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';
import { listedVolumes } from './status.ts';

const { POOL, DOCKER } = VolumeStorage;
const { COPYING, STOPPING, FINAL, SWAPPING } = VolumeOperationStep;

async function oneServer(options?: Options): Promise<MovingCluster> {
  const cluster = await MovingCluster.withDb(options, 1n, 1);
  cluster.home().setPool();
  await cluster.pass(1);
  return cluster;
}

/** Returns the error of the move. */
async function moved(
  cluster: MovingCluster,
  storage?: VolumeStorage,
  nodeId = '',
): Promise<string | undefined> {
  await cluster.move(nodeId, 'data', storage);
  await cluster.until(
    'the move has ended',
    () => !cluster.record().operation && !cluster.record().trial,
  );
  await cluster.settle();
  return cluster.record().outcome?.error;
}

const storageOf = (cluster: MovingCluster, name = 'data'): VolumeStorage =>
  cluster.home(name).storageOf(name);

test('[VMOV30] the pinned volumes of a task enter and leave the pool of a single server together', async () => {
  const cluster = await oneServer({ also: 'logs' });
  await cluster.write((tx) => void setMode(tx, 'logs', VolumeMode.PINNED, cluster.env.newId));
  await cluster.move('', 'data', POOL);
  await cluster.until('the task waits', () =>
    cluster.errorOf().includes('which is moving into the pool on n1'),
  );
  await cluster.settle();
  assert.deepEqual([storageOf(cluster), storageOf(cluster, 'logs')], [POOL, POOL]);
  await cluster.move('', 'data', POOL);
  assert.equal(cluster.record().operation, undefined, 'nothing has to move');
  assert.equal(await moved(cluster, DOCKER), '');
  assert.deepEqual([storageOf(cluster), storageOf(cluster, 'logs')], [DOCKER, DOCKER]);
  const { MOVED } = SetAsideDataReason;
  assert.deepEqual(
    cluster.record().setAside.map(({ reason }) => reason),
    [MOVED, MOVED],
  );
  assert.deepEqual(fallbacksOf(cluster.record()), [], 'data on the home is no copy');
});

test('[VMOV30] only the volumes of a task that are outside the pool are copied', async () => {
  const cluster = await oneServer();
  await moved(cluster, POOL);
  await cluster.deploy('db', { also: 'logs' });
  await cluster.pass(20);
  await cluster.move('', 'data', POOL);
  await cluster.until('logs has moved', () => storageOf(cluster, 'logs') === POOL);
  await cluster.settle();
  assert.deepEqual([cluster.record().epoch, cluster.record('logs').epoch], [2, 2]);
});

test('[VMOV13] [VMOV30] a revert returns to the data outside the pool', async () => {
  const cluster = await oneServer();
  await moved(cluster, POOL);
  const { id, setAside } = cluster.record();
  const directory = setAside[0]?.directory ?? '';
  const old = cluster.home().directories.get(`data.skein-${directory}`)?.data;
  cluster.accept('data', (data) => data === old);
  await cluster.write(
    (tx) => void revert(tx, cluster.env, { id, directory, nodeId: '', dryRun: false }),
  );
  await cluster.settle();
  assert.equal(storageOf(cluster), DOCKER);
});

for (const [name, step] of Object.entries({ COPYING, STOPPING, FINAL, SWAPPING })) {
  test(`[VMOV1] [VMOV30] a move into the pool completes or fails cleanly if the node or the leader dies in ${name}`, async () => {
    for (const [victim, seconds] of [
      ['node', 2],
      ['node', 70],
      ['leader', 2],
      ['leader', 70],
    ] as const) {
      const cluster = await oneServer();
      const node = cluster.home();
      await cluster.move('', 'data', POOL);
      await cluster.until(name, () => cluster.record().operation?.step === step);
      await cluster.pass(1);
      if (victim === 'node') node.kill(true);
      else cluster.stage.end();
      await cluster.pass(seconds);
      if (victim === 'node') node.revive();
      else cluster.stage.begin();
      await cluster.settle();
      await cluster.pass(20);
      const hasFailed = victim === 'node' && seconds === 70 && step !== SWAPPING;
      const { outcome, setAside } = cluster.record();
      assert.deepEqual(
        [outcome?.error, storageOf(cluster), setAside.length, node.directories.size],
        hasFailed ? ['node n1 is down', DOCKER, 0, 0] : ['', POOL, 1, 1],
        `the ${victim} for ${seconds} s`,
      );
    }
  });
}

test('[VMOV12] [VMOV30] a volume whose task cannot start in the pool goes back', async () => {
  const cluster = await oneServer();
  const node = cluster.home();
  await cluster.move('', 'data', POOL);
  await cluster.until('the swap', () => cluster.record().operation?.step === SWAPPING);
  node.engine.rejection = 'no way';
  await cluster.until('it goes back', () => cluster.record().operation?.undoes !== undefined);
  node.engine.rejection = '';
  await cluster.settle();
  assert.equal(storageOf(cluster), DOCKER);
  assert.match(
    cluster.record().outcome?.error ?? '',
    /no way. The volume went back out of the pool$/,
  );
});

test('[VMOV53] a move into a pool that is absent, faulty or full fails before any task stops', async () => {
  const cluster = await MovingCluster.withDb({}, 1n, 2);
  await cluster.setCopies(1);
  await cluster.until('a copy has the size', () => newestCopyOf(cluster.record()) !== undefined);
  const [node, [task]] = [cluster.home(), cluster.wanted('db')];
  assert.match((await moved(cluster, POOL)) ?? '', /has no pool$/);
  for (const [pool, error] of [
    [{ fault: 'it is not mounted' }, /cannot use its pool: it is not mounted$/],
    [{ freeBytes: 0 }, /has 0B free in its pool, and needs 2B \(.*"skein node pool grow"\)$/],
  ] as const) {
    node.setPool(pool);
    await cluster.pass(1);
    assert.match((await moved(cluster, POOL)) ?? '', error);
  }
  assert.equal(cluster.wanted('db')[0]?.id, task?.id);
});

test('[VMOV31] on another node, a volume goes into the pool if it is in one, or has copies', async () => {
  const cluster = await MovingCluster.withDb({}, 1n, 2);
  for (const runner of cluster.runners.values()) runner.setPool();
  const afterMove = async (storage?: VolumeStorage): Promise<VolumeStorage> => {
    await cluster.pass(10);
    assert.equal(await moved(cluster, storage, cluster.others()[0]?.engine.id), '');
    return storageOf(cluster);
  };
  assert.deepEqual(
    [await afterMove(), await afterMove(POOL), await afterMove(), await afterMove(DOCKER)],
    [DOCKER, POOL, POOL, DOCKER],
  );
  await cluster.setCopies(1);
  assert.deepEqual([await afterMove(), await afterMove(DOCKER)], [POOL, DOCKER]);

  const snapshot = VolumeSnapshot.create({ id: '1' });
  const restore = { recordId: cluster.record().id, snapshot, dataAt: undefined, nodeId: '' };
  cluster.accept('data', (data) => data === '1');
  await cluster.write((tx) => void beginRestore(tx, cluster.env, restore));
  await cluster.settle();
  assert.equal(storageOf(cluster), DOCKER, 'a restore on the home changes nothing');

  await cluster.pass(60);
  const old = cluster.home();
  old.kill(true);
  await cluster.pass(40);
  await cluster.failOver();
  await cluster.until('the failover', () => cluster.home() !== old);
  await cluster.settle();
  assert.equal(storageOf(cluster), POOL);
});

test('[POOL13] a volume whose pool cannot be used is listed as missing only if it is gone too', async () => {
  const cluster = await oneServer();
  const { engine } = cluster.home();
  const { POOL_FAULT, MISSING, READY } = NamedVolumeStatus;
  const unusable = unusablePoolText('data', engine.id, 'it is not mounted');
  for (const container of engine.running) engine.crash(container);
  for (const [rejection, status] of [
    [unusable, POOL_FAULT],
    [missingVolumeText('data', engine.id), MISSING],
    [unusable, POOL_FAULT],
    ['', READY],
  ] as const) {
    engine.rejection = rejection;
    await cluster.until(`status ${status}`, () => listedVolumes(cluster)[0]?.status === status);
    await cluster.pass(90);
    assert.equal(listedVolumes(cluster)[0]?.status, status);
  }
  assert.deepEqual(cluster.where(), [engine.id]);
});
