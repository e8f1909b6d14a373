import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drainWithVolumes } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { adopt, reset, setMode } from '../../../src/main/workloads/volumes/operations.ts';
import { volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { GUARD_OPTION } from '../../../src/shared/model/data/volume-guard.ts';
import { FACTS } from '../../../src/shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../src/shared/model/nodes/node-status.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import {
  NodeDescription,
  TaskState,
  UpdateConfigUpdateOrder,
} from '../../../src/shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecordState } from '../../../src/shared/wire/gen/volume_records.ts';
import { alone } from '../leader/alone.ts';
import { EPOCH_MS, World } from '../world.ts';
import { type Options, VolumeCluster } from './cluster.ts';
import { mountsOf } from './engine.ts';
import { checkSingleWriter } from './invariants.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;

async function open() {
  const world = new World(1n, undefined, EPOCH_MS);
  const cluster = new VolumeCluster(world, alone(world), 3);
  cluster.onStart = checkSingleWriter;
  await cluster.open();
  const pass = (seconds: number) => world.pass(seconds * 1000);
  const deploy = async (name: string, options?: Options) => {
    await cluster.deploy(name, options);
    await pass(20);
  };
  const where = (name = 'db') => cluster.runsOn(name).map(({ id }) => id);
  const errorOf = (name = 'db') => cluster.wanted(name)[0]?.status.err ?? '';
  return { cluster, pass, deploy, where, errorOf };
}

/** A cluster in which `db` runs on `home`. */
async function withDb(options?: Options) {
  const opened = await open();
  await opened.deploy('db', options);
  const [home] = opened.cluster.runsOn('db');
  const other = opened.cluster.engines.find((engine) => engine !== home);
  assert(home !== undefined && other !== undefined);
  const crash = async () => {
    const [engine] = opened.cluster.runsOn('db');
    const container = engine?.running.find(({ task }) => task.serviceAnnotations.name === 'db');
    assert(engine !== undefined && container !== undefined);
    engine.crash(container);
    await opened.pass(10);
  };
  /** As if the state came from a leader that keeps no records. */
  const forgetRecords = async () => {
    await opened.cluster.write((tx) => {
      for (const { id } of volumeRecords.all(tx)) volumeRecords.remove(tx, id);
    });
    opened.cluster.stage.begin();
    await opened.pass(20);
  };
  return { ...opened, home, other, crash, forgetRecords };
}

test('[VOL1] a task that crashes again and again stays on the node that has its data', async () => {
  const { cluster, deploy, home, crash, where } = await withDb();
  // The busiest node is the last that placement would choose.
  await deploy('busy', { volume: 'x', replicas: 4, constraints: [`node.id==${home.id}`] });
  for (let i = 0; i < 8; i += 1) {
    await crash();
    assert.deepEqual(where(), [home.id]);
  }
  const [record] = cluster.records();
  assert.deepEqual(
    [record?.mode, record?.state, record?.home?.nodeId],
    [VolumeMode.FOLLOW, VolumeRecordState.BOUND, home.id],
  );
});

test('[VOL1] a first task that is rejected binds nothing, and a removed service keeps its record', async () => {
  const { cluster, deploy, pass, where } = await open();
  await deploy('db', { image: 'missing' });
  assert.deepEqual(cluster.records(), []);
  await deploy('db');
  const before = where();
  await cluster.remove('db');
  await deploy('busy', { volume: 'x', replicas: 4, constraints: [`node.id==${before[0]}`] });
  await deploy('db');
  await pass(5);
  assert.deepEqual(where(), before);
});

test('[GONE2] the task of a pruned loose volume starts on no node until the volume is reset', async () => {
  const { cluster, deploy, pass, home, where, errorOf } = await withDb();
  await cluster.write((tx) => void setMode(tx, 'data', VolumeMode.LOOSE, () => 'policy'));
  await deploy('db', { replicas: 0 });
  assert.ok(home.prune('data'));
  await deploy('db');
  await pass(300);
  assert.deepEqual(where(), []);
  assert.match(errorOf(), /^volume data is missing on node/);
  await cluster.write((tx) => reset(tx, cluster.records()[0]!.id, cluster.stage.nowMs()));
  await pass(30);
  assert.equal(where().length, 1);
});

test('[VOL2] a deleted volume is not created again until it is reset or restored', async () => {
  const { cluster, deploy, pass, home, where, errorOf } = await withDb();
  await deploy('db', { replicas: 0 });
  const data = home.volumes.get('data') ?? '';
  assert.ok(home.prune('data'));
  await deploy('db');
  assert.deepEqual(where(), []);
  assert.match(errorOf(), new RegExp(`^volume data is missing on node ${home.id}.*volume reset`));
  assert.equal(cluster.records()[0]?.state, VolumeRecordState.MISSING);
  assert.deepEqual(mountsOf(cluster.wanted('db')[0]!)[0]?.volumeOptions?.driverConfig, undefined);

  home.volumes.set('data', data);
  await pass(70);
  assert.deepEqual(where(), [home.id]);
  assert.equal(cluster.records()[0]?.state, VolumeRecordState.BOUND);
  const sent = mountsOf(home.running[0]!.task)[0]?.volumeOptions?.driverConfig?.options;
  assert.deepEqual(Object.keys(sent ?? {}), [GUARD_OPTION]);

  await deploy('db', { replicas: 0 });
  home.prune('data');
  await deploy('db');
  await pass(300);
  await cluster.write((tx) => reset(tx, cluster.records()[0]!.id, cluster.stage.nowMs()));
  await pass(5);
  assert.equal(where().length, 1, 'it does not wait for the backoff of the missing volume');
});

test('[VOL3] the next task waits for the last writer, however long that takes to stop', async () => {
  const { cluster, deploy, pass, home, where, errorOf } = await withDb();
  home.stopMs = 300_000;
  await deploy('db', { image: 'next' });
  await pass(200);
  assert.match(errorOf(), /^waiting for volume data: task \w+ of db may still be writing to it/);
  await pass(100);
  assert.deepEqual([where(), errorOf()], [[home.id], '']);
  assert.equal(home.running[0]?.task.id, cluster.wanted('db')[0]?.id);
});

test('[VOL3] a new task waits for the writer of a service that was removed while its node was cut off', async () => {
  const { cluster, deploy, pass, home } = await withDb();
  home.isCutOff = true;
  await pass(60);
  await cluster.remove('db');
  await deploy('db');
  home.isCutOff = false;
  await pass(30);
  assert.deepEqual(
    home.running.map(({ task }) => task.id),
    [cluster.wanted('db')[0]?.id],
  );
});

test('[VOL3] on a host that has joined again, the wait names the node to remove', async () => {
  const { cluster, pass, home, other, errorOf } = await withDb();
  home.isCutOff = true;
  await pass(60);
  for (const [name, volume] of home.volumes) other.volumes.set(name, volume);
  await cluster.write((tx) => {
    for (const { id } of [home, other]) {
      const node = tx.nodes.get(id)!;
      const plugins = [
        ...(node.description?.engine?.plugins ?? []),
        { type: FACTS.host, name: 'same' },
      ];
      const description = NodeDescription.create({ ...node.description, engine: { plugins } });
      tx.nodes.update({ ...node, description, status: { ...node.status, addr: '10.0.0.1' } });
    }
  });
  await pass(60);
  assert.match(errorOf(), new RegExp(`may still be writing.*"skein node rm ${home.id}"`));
});

test('[VOL10] after its task was orphaned, a node gets a grace period to stop it', async () => {
  const { cluster, pass, home, errorOf } = await withDb();
  const [first] = cluster.wanted('db');
  Object.assign(home, { isCutOff: true, stopMs: 9000 });
  await pass(600);
  // As the leader does after a day.
  await cluster.write((tx) => tx.tasks.patch(first!.id, { state: TaskState.ORPHANED }));
  await pass(600);
  home.isCutOff = false;
  await pass(10);
  assert.match(errorOf(), /may still be writing.*the wait ends after its stop grace period$/);
  await pass(110);
  assert.deepEqual(
    home.running.map(({ task }) => task.id),
    [cluster.wanted('db')[0]?.id],
  );
});

test('[VOL10] no task waits for one that its node has stopped in order to leave', async () => {
  const { cluster, pass, home, errorOf } = await withDb();
  const [first] = cluster.wanted('db');
  home.isCutOff = true;
  home.containers.clear();
  await pass(600);
  const departed = { state: TaskState.ORPHANED, message: NODE_MESSAGE.departed };
  await cluster.write((tx) => tx.tasks.patch(first!.id, departed));
  home.isCutOff = false;
  await pass(10);
  assert.equal(errorOf(), '');
});

test('[VOL3] a start-first update runs beside the old task', async () => {
  const update = { order: UpdateConfigUpdateOrder.START_FIRST, parallelism: 1 };
  const { cluster, deploy, home, where } = await withDb({ update });
  const beside: number[] = [];
  cluster.onStart = (engine) => void beside.push(engine.running.length);
  await deploy('db', { update, image: 'next' });
  assert.deepEqual([beside, where()], [[1], [home.id]]);
});

test('[VOL4] a task that waits names its volume, the node and its state', async () => {
  const { cluster, pass, home, where, errorOf } = await withDb();
  const lead = `^waiting for volume data, which is on node ${home.id} `;
  await cluster.write((tx) => drainWithVolumes(tx, home.id, true));
  await pass(10);
  assert.deepEqual(where(), []);
  assert.match(errorOf(), new RegExp(`${lead}\\(drained\\)`));
  home.isCutOff = true;
  await pass(60);
  await cluster.setNode(home.id, { availability: ACTIVE });
  await pass(5);
  assert.match(errorOf(), new RegExp(`${lead}\\(down.*--mode per-node data`));
  await cluster.write((tx) => setMode(tx, 'data', VolumeMode.PER_NODE, () => 'policy'));
  await pass(5);
  assert.equal(where().length, 1);
  assert.notEqual(where()[0], home.id);
});

test('[VOL5] a volume in use before it had a record is loose, and no task restarts', async () => {
  const { cluster, deploy, pass, home, crash, where, forgetRecords } = await withDb();
  const [task] = cluster.wanted('db');
  await forgetRecords();
  assert.equal(cluster.records()[0]?.mode, VolumeMode.LOOSE);
  assert.equal(cluster.wanted('db')[0]?.id, task?.id);
  await deploy('busy', { volume: 'x', replicas: 4, constraints: [`node.id==${home.id}`] });
  await crash();
  assert.deepEqual(where(), [home.id], 'it prefers its last node');
  await cluster.setNode(home.id, { availability: DRAIN });
  await pass(20);
  const [record] = cluster.records();
  assert.deepEqual(
    [record?.leftBehind, record?.home?.nodeId, record?.formerHomes[0]?.nodeId],
    [true, where()[0], home.id],
  );
});

test('[VOL5] on a Docker Engine, a volume that no stack declares is loose unless a label says otherwise', async () => {
  const { cluster, deploy } = await open();
  await deploy('a', { volume: 'a', labels: {} });
  await deploy('b', { volume: 'b', labels: { 'com.skein.volume.mode': 'pinned' } });
  await deploy('c', { volume: 'c', labels: { 'com.skein.volume.mode': 'per-node' } });
  await deploy('d', { volume: 'd-{{.Node.Hostname}}' });
  await deploy('e', { volume: 'e', replicas: 2 });
  await deploy('f', { volume: 'f', replicas: 'global' });
  const all = cluster.stage.store.view((view) => volumeRecords.all(view));
  assert.deepEqual(Object.fromEntries(all.map(({ value }) => [value.name, value.mode])), {
    a: VolumeMode.LOOSE,
    b: VolumeMode.PINNED,
  });
});

test('[VOL6] a constraint that excludes the home leaves the task running until the data is adopted', async () => {
  const { cluster, deploy, pass, home, other, where, errorOf } = await withDb();
  await deploy('db', { constraints: [`node.id==${other.id}`] });
  cluster.stage.begin();
  await pass(30);
  assert.deepEqual(where(), [home.id]);
  assert.match(errorOf(), /excluded by the constraints.*skein volume adopt data NODE/);
  other.volumes.set('data', 'copy');
  await cluster.write((tx) => adopt(tx, cluster.records()[0]!.id, other.id, cluster.stage.nowMs()));
  await pass(20);
  assert.deepEqual(where(), [other.id]);
  assert.equal(cluster.records()[0]?.mode, VolumeMode.FOLLOW);
});

test('[VOL6] an update waits for a paused home with its old task running', async () => {
  const { cluster, deploy, pass, home, where } = await withDb();
  const [old] = cluster.wanted('db');
  await cluster.setNode(home.id, { availability: PAUSE });
  await deploy('db', { image: 'next' });
  await pass(60);
  assert.equal(home.running[0]?.task.id, old?.id);
  const stalled = cluster.service('db')?.updateStatus?.message ?? '';
  assert.match(stalled, /waiting for volume data.*\(paused\).*skein volume adopt data NODE$/);
  await cluster.setNode(home.id, { availability: ACTIVE });
  await pass(20);
  assert.deepEqual(where(), [home.id]);
  assert.notEqual(home.running[0]?.task.id, old?.id);
});

test('[VOL7] services that name one volume share its node, unless their constraints differ', async () => {
  const { cluster, pass, where } = await open();
  await cluster.deploy('reader', { readonly: true });
  await cluster.deploy('db');
  await cluster.deploy('backup');
  await pass(20);
  await cluster.deploy('readers', { readonly: true, replicas: 2 });
  await cluster.deploy('m1', { volume: 'm', constraints: ['node.id==n1'] });
  await cluster.deploy('m2', { volume: 'm', constraints: ['node.id==n2'] });
  await pass(20);
  const [home] = where();
  assert.deepEqual(['reader', 'backup', 'readers'].flatMap(where), [home, home, home, home]);
  assert.deepEqual([where('m1'), where('m2'), cluster.records('m').length], [['n1'], ['n2'], 2]);
});

test('[VOL11] the slot that has the volume keeps it while the service is scaled up and down', async () => {
  const { cluster, deploy, pass, home, where } = await withDb();
  await deploy('db', { replicas: 3 });
  assert.equal(new Set(where()).size, 3);
  await cluster.write((tx) => drainWithVolumes(tx, home.id, true));
  await pass(20);
  await deploy('db', { replicas: 1 });
  assert.deepEqual(where(), [], 'the slot that stays is the one that waits for the data');
  await cluster.setNode(home.id, { availability: ACTIVE });
  await pass(20);
  assert.deepEqual([where(), cluster.records()[0]?.mode], [[home.id], VolumeMode.FOLLOW]);
});

test('[VOL11] a mode that is set keeps all replicas together', async () => {
  const { cluster, deploy, where } = await open();
  await cluster.write((tx) => setMode(tx, 'data', VolumeMode.FOLLOW, () => 'policy'));
  await deploy('db', { replicas: 3 });
  assert.deepEqual([where().length, new Set(where()).size], [3, 1]);
});

test('[VOL8] a task that another leader has placed elsewhere keeps running, and the record turns loose', async () => {
  const { cluster, pass, home, other, where } = await withDb();
  await cluster.write((tx) => drainWithVolumes(tx, home.id, true));
  await pass(20);
  const [waiting] = cluster.wanted('db');
  const [record] = cluster.records();
  // That leader sends no guard, so the engine creates the volume.
  other.volumes.set('data', 'empty');
  await cluster.write((tx) => {
    const placed = { nodeId: other.id, state: TaskState.ASSIGNED, desiredState: TaskState.RUNNING };
    tx.tasks.patch(waiting!.id, placed);
  });
  await pass(20);
  assert.deepEqual(where(), [other.id]);
  const [after] = cluster.records();
  assert.deepEqual(
    [after?.id, after?.mode, after?.home?.nodeId, after?.formerHomes[0]?.nodeId, after?.leftBehind],
    [record?.id, VolumeMode.LOOSE, other.id, home.id, true],
  );
});
