/** Drains, moves, standby copies and failovers without crashes, and with jobs that fail. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { drainWithVolumes } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { adopt, reset, setMode } from '../../../src/main/workloads/volumes/operations.ts';
import { updatePolicy, volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { diskPlugin } from '../../../src/shared/model/nodes/disk-space.ts';
import { timestampOf } from '../../../src/shared/model/time.ts';
import { stallOf } from '../../../src/shared/model/services/update-stall.ts';
import {
  completeCopiesOf,
  MOVED_KEEP_MS,
  newestCopyOf,
} from '../../../src/shared/model/data/volume-moves.ts';
import { Node } from '../../../src/shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { TransferKind, type VolumeJob } from '../../../src/shared/wire/gen/volume_jobs.ts';
import {
  SetAsideDataReason,
  VolumeMode,
  VolumeOperationStep,
  VolumeSettings,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { needing } from '../stop-order.ts';
import type { JobRunner } from './job-runner.ts';
import { MovingCluster } from './moving-cluster.ts';

const { ACTIVE, DRAIN } = NodeSpecAvailability;

async function drained(cluster: MovingCluster): Promise<JobRunner> {
  const home = cluster.home();
  await cluster.setNode(home.engine.id, { availability: DRAIN });
  return home;
}

const isFinal = ({ work }: VolumeJob): boolean =>
  work?.case === 'receive' && work.value.kind === TransferKind.FINAL;

const copyNodes = (cluster: MovingCluster): readonly string[] =>
  completeCopiesOf(cluster.record()).map(({ place }) => place?.nodeId ?? '');

test('[VMOV5] [VMOV40] a task runs on its drained node while its data is copied', async () => {
  const cluster = await MovingCluster.withDb();
  const [task] = cluster.wanted('db');
  const home = await drained(cluster);
  await cluster.pass(2);
  assert.equal(cluster.record().operation?.step, VolumeOperationStep.COPYING);
  assert.deepEqual(
    cluster.wanted('db').map(({ id }) => id),
    [task?.id],
  );
  await cluster.until('the task waits', () =>
    /^waiting for volume data, which is moving from n\d to n\d/.test(cluster.errorOf()),
  );
  await cluster.settle();
  assert.notEqual(cluster.home(), home);
});

test('[VMOV2] [VMOV40] three failed moves end a drain with the reason, and the task returns to its node', async () => {
  const cluster = await MovingCluster.withDb();
  const others = cluster.others();
  for (const runner of others)
    runner.failure = (job) => (isFinal(job) ? 'no space left on device' : undefined);
  const home = await drained(cluster);
  await cluster.until('a move has failed', () => cluster.record().outcome !== undefined);
  await cluster.settle();
  assert.equal(cluster.home(), home);
  await cluster.pass(120);
  assert.deepEqual(
    others.map(({ seen }) => seen.filter(isFinal).length).toSorted((a, b) => a - b),
    [1, 2],
  );
  assert.deepEqual(
    others.map(({ directories }) => directories.size),
    [0, 0],
  );
  assert.deepEqual(cluster.where(), [home.engine.id]);
  assert.match(
    cluster.record().outcome?.error ?? '',
    /^3 moves failed, the last because node n\d reported: no space left on device$/,
  );

  for (const runner of others) runner.failure = () => undefined;
  await cluster.write((tx) => drainWithVolumes(tx, home.engine.id, false));
  await cluster.until('the volume has moved', () => cluster.home() !== home);
  await cluster.settle();
});

test('[VMOV40] [VMOV6] a volume that no node can take says why for each, and moves once one can', async () => {
  const cluster = await MovingCluster.withDb({}, 1n, 4);
  const [a, b, c] = cluster.others();
  assert(a !== undefined && b !== undefined && c !== undefined);
  const able = a.abilities;
  await cluster.deploy('db', { constraints: [`node.id!=${c.engine.id}`] });
  a.abilities = { ...able, hasRsync: false };
  b.abilities = { ...able, rootOwner: '100000:100000' };
  for (const runner of [a, b]) runner.revive();
  await cluster.pass(10);
  const home = await drained(cluster);
  await cluster.pass(10);
  assert.deepEqual(cluster.where(), [home.engine.id]);
  const error = cluster.record().outcome?.error ?? '';
  for (const reason of [
    'has no rsync',
    'has another userns-remap setting',
    'does not meet the placement rules of service db',
  ])
    assert.ok(error.includes(reason), error);
  a.abilities = able;
  a.revive();
  await cluster.until('db has moved', () => cluster.where().includes(a.engine.id));
  assert.equal(cluster.home(), a);
});

test('[VMOV6] a target needs room for the volume', async () => {
  const cluster = await MovingCluster.withDb();
  await cluster.setCopies(1);
  await cluster.until('its size is known', () => copyNodes(cluster).length > 0);
  const full =
    cluster.others().find(({ engine }) => !copyNodes(cluster).includes(engine.id)) ?? assert.fail();
  full.abilities = { ...full.abilities, freeBytes: 1 };
  full.revive();
  await cluster.pass(5);
  await cluster.move(full.engine.id);
  await cluster.settle();
  assert.equal(cluster.record().outcome?.error, `node ${full.engine.id} has 1B free, and needs 2B`);
  await cluster.move(full.engine.id);
  await cluster.pass(20);
  full.abilities = { ...full.abilities, freeBytes: 1000 };
  full.revive();
  await cluster.until('a late report of free space counts', () => cluster.home() === full);
});

test('[VMOV6] a move waits briefly for a target with a full disk, and then names the disk', async () => {
  const cluster = await MovingCluster.withDb();
  const target = cluster.others()[0] ?? assert.fail();
  const { id } = target.engine;
  const report = (full: boolean) =>
    cluster.write((tx) => {
      const node = tx.nodes.get(id) ?? assert.fail();
      const disk = diskPlugin({ kind: 'docker', full });
      const others = node.description?.engine?.plugins.filter(({ type }) => type !== disk.type);
      const engine = { ...node.description?.engine, plugins: [...(others ?? []), disk] };
      tx.nodes.update(Node.create({ ...node, description: { ...node.description, engine } }));
    });
  await report(true);
  await cluster.move(id);
  await cluster.pass(40);
  assert.equal(cluster.record().outcome?.error, `node ${id} has a full disk`);
  await cluster.move(id);
  await cluster.pass(10);
  await report(false);
  await cluster.until('the volume has moved', () => cluster.home() === target);
});

test('[VMOV41] a volume does not move to a node that uses another volume of its name', async () => {
  const cluster = await MovingCluster.withDb();
  const { id, home } = cluster.record();
  const target = cluster.others()[0]?.engine.id ?? assert.fail();
  // The usual check of each start assumes one volume per name.
  cluster.onStart = () => undefined;
  await cluster.deploy('other', { constraints: [`node.id==${target}`] });
  await cluster.until('the other service runs', () => cluster.where('other').includes(target));
  assert.equal(cluster.record().id, id);
  await cluster.move(target);
  await cluster.settle();
  assert.equal(cluster.record().outcome?.error, `node ${target} has another volume data in use`);
  assert.deepEqual(cluster.record().home, home);
});

test('[VMOV42] volumes that tasks tie together move in one operation, and others leave the node one at a time', async () => {
  const cluster = await MovingCluster.withDb({ also: 'logs' });
  const home = cluster.home();
  await cluster.deploy('reader', { volume: 'logs', readonly: true });
  await cluster.deploy('other', { volume: 'x', constraints: [`node.id==${home.engine.id}`] });
  await cluster.pass(10);
  await cluster.deploy('other', { volume: 'x' });
  await drained(cluster);
  const names = ['data', 'logs', 'x'];
  await cluster.until('all have moved', () => {
    const [data, logs, x] = names.map((name) => cluster.record(name).operation);
    assert.deepEqual([data?.id, data?.step], [logs?.id, logs?.step]);
    assert.ok(
      [data, x].filter((each) => each !== undefined && each.step < VolumeOperationStep.SWAPPING)
        .length <= 1,
    );
    return names.every((name) => cluster.home(name) !== home);
  });
  await cluster.pass(20);
  assert.equal(cluster.home('logs'), cluster.home());
  assert.deepEqual(
    [cluster.where('db'), cluster.where('reader')],
    [[cluster.home().engine.id], [cluster.home().engine.id]],
  );
  assert.deepEqual(cluster.where('other'), [cluster.home('x').engine.id]);
});

test('[VMOV5] a constraint that excludes the home moves the volume, and the update waits for that', async () => {
  const cluster = await MovingCluster.withDb();
  const target = cluster.others()[1] ?? assert.fail();
  target.jobTicks = 100;
  await cluster.deploy('db', { constraints: [`node.id==${target.engine.id}`] });
  await cluster.until('the volume has moved', () => {
    assert.equal(stallOf(cluster.service('db')?.updateStatus), undefined);
    return cluster.home() === target;
  });
  await cluster.settle();
});

test('[VMOV5] a pinned volume, and one that is left on purpose, stay; activating the node calls a move off', async () => {
  const cluster = await MovingCluster.withDb();
  const home = cluster.home();
  const { id } = home.engine;
  const stays = async (): Promise<void> => {
    await cluster.pass(30);
    assert.deepEqual([cluster.where(), cluster.record().epoch], [[], 1]);
    await cluster.setNode(id, { availability: ACTIVE });
    await cluster.settle();
  };
  await cluster.write((tx) => drainWithVolumes(tx, id, true));
  await stays();
  const [task] = cluster.wanted('db');
  await drained(cluster);
  await cluster.until('a move begins', () => cluster.record().operation !== undefined);
  await cluster.setNode(id, { availability: ACTIVE });
  await cluster.pass(30);
  assert.deepEqual([cluster.wanted('db')[0]?.id, cluster.record().epoch], [task?.id, 1]);
  await cluster.write((tx) => void setMode(tx, 'data', VolumeMode.PINNED, cluster.env.newId));
  await drained(cluster);
  await stays();
});

test('[VMOV4] a swap that fails is repeated, and no task starts before it has succeeded', async () => {
  const cluster = await MovingCluster.withDb();
  const target = cluster.others()[0] ?? assert.fail();
  target.failure = ({ work }) =>
    work?.case === 'swap' ? 'the engine does not respond' : undefined;
  await cluster.move(target.engine.id);
  await cluster.pass(60);
  assert.deepEqual(cluster.where(), []);
  assert.match(
    cluster.errorOf(),
    /putting the data in place, node n\d reported: the engine does not respond$/,
  );
  target.failure = () => undefined;
  await cluster.settle();
  assert.equal(cluster.home(), target);
});

test('[VMOV10] data that could not be set aside at first does not block the way back', async () => {
  const cluster = await MovingCluster.withDb();
  const source = cluster.home();
  let failures = 0;
  source.failure = ({ work }) =>
    work?.case === 'setAside' && (failures += 1) === 1 ? 'the engine does not respond' : undefined;
  await cluster.move((cluster.others()[0] ?? assert.fail()).engine.id);
  await cluster.settle();
  assert.ok(failures > 0);
  await cluster.move(source.engine.id);
  await cluster.settle();
  assert.equal(cluster.home(), source);
});

test('[VMOV10] only the source of a move is deleted after seven days, and a namesake is kept', async () => {
  const cluster = await MovingCluster.withDb();
  const target = cluster.others()[0] ?? assert.fail();
  const source = cluster.home();
  target.engine.volumes.set('data', 'of last year');
  await cluster.move(target.engine.id);
  await cluster.settle();
  await cluster.pass(10);
  assert.equal(source.directories.size, 1);
  const { id, ...record } = cluster.record();
  const at = timestampOf(cluster.stage.nowMs() - MOVED_KEEP_MS + 20_000);
  await cluster.write((tx) =>
    volumeRecords.update(tx, id, {
      ...record,
      setAside: record.setAside.map((each) => ({
        ...each,
        at,
        position: each.position && { ...each.position, earliest: at, latest: at },
      })),
    }),
  );
  await cluster.pass(15);
  assert.equal(source.directories.size, 1);
  await cluster.pass(15);
  assert.equal(source.directories.size, 0);
  assert.deepEqual(
    cluster.record().setAside.map(({ reason }) => reason),
    [SetAsideDataReason.NAMESAKE],
  );
  assert.ok(cluster.keeps('of last year'));
});

test('[VMOV7] [VMOV8] copies alternate between two directories, follow a move, and are deleted on request', async () => {
  const cluster = await MovingCluster.withDb();
  const source = cluster.home();
  await cluster.setCopies(2);
  await cluster.pass(90);
  assert.deepEqual(
    cluster.others().map(({ directories }) => directories.size),
    [2, 2],
  );
  await cluster.until('no copy is being made', () => cluster.record().copyRun === undefined);
  const [standby] = cluster.record().standbys;
  await cluster.move(standby?.place?.nodeId);
  await cluster.pass(1);
  assert.equal(cluster.record().operation?.directory, standby?.spareDirectory);
  await cluster.settle();
  await cluster.until('the source has a copy', () => copyNodes(cluster).includes(source.engine.id));
  await cluster.setCopies(3);
  await cluster.pass(40);
  assert.equal(
    cluster.record().copyFailure?.error,
    'no node can keep another copy: there is no other node',
  );
  await cluster.setCopies(0);
  await cluster.pass(10);
  assert.deepEqual([cluster.record().standbys, cluster.record().copyFailure], [[], undefined]);
  assert.equal(
    [...cluster.runners.values()].flatMap(({ directories }) => [...directories]).length,
    1,
  );
});

test('[VMOV131] after a move to the standby, the source becomes the standby, and its copy begins from its old data', async () => {
  for (const seed of [1n, 2n, 3n, 4n]) {
    const cluster = await MovingCluster.withDb({}, seed, 5);
    const source = cluster.home();
    const seeds = new Set<string | undefined>();
    source.failure = ({ work, volumes }) => {
      if (work?.case === 'receive') seeds.add(volumes[0]?.seedDirectory);
      return undefined;
    };
    await cluster.setCopies(1);
    await cluster.pass(60);
    await cluster.move(copyNodes(cluster)[0]);
    await cluster.pass(120);
    assert.deepEqual(copyNodes(cluster), [source.engine.id]);
    assert.deepEqual(
      [...seeds],
      cluster.record().setAside.map(({ directory }) => directory),
    );
  }
});

test("[VMOV131] after a move to the standby, the source becomes the standby even if one of the task's volumes is empty", async () => {
  for (const empty of ['data', 'logs']) {
    const cluster = await MovingCluster.withDb({ also: 'logs' }, 1n, 5);
    cluster.keptEmpty.add(empty);
    for (const name of ['data', 'logs']) await cluster.setCopies(1, name);
    await cluster.pass(60);
    // The first of equal nodes is chosen, so the source must not be that one.
    const first = cluster.home().engine.id;
    await cluster.move(cluster.others().at(-1)?.engine.id);
    await cluster.pass(60);
    await cluster.setNode(first, { availability: DRAIN });
    await cluster.pass(120);
    const source = cluster.home();
    await cluster.move(copyNodes(cluster)[0]);
    await cluster.pass(120);
    assert.deepEqual(copyNodes(cluster), [source.engine.id], empty);
  }
});

test("[VMOV8] a standby needs no new room for its copy when the task's other volume gets copies", async () => {
  for (const [first, second] of [
    ['data', 'logs'],
    ['logs', 'data'],
  ]) {
    const cluster = await MovingCluster.withDb({ also: 'logs' }, 1n, 2);
    await cluster.setCopies(1, first);
    await cluster.pass(30);
    const [standby = assert.fail()] = cluster.others();
    standby.abilities = { ...standby.abilities, freeBytes: 1 };
    standby.revive();
    await cluster.pass(5);
    await cluster.setCopies(1, second);
    await cluster.pass(60);
    for (const name of [first, second]) {
      const { copyFailure, standbys } = cluster.record(name);
      assert.deepEqual([copyFailure?.error, standbys.length], [undefined, 1]);
    }
  }
});

test('[VMOV45] [VND16] a failed copy is repeated at once with new settings', async () => {
  const cluster = await MovingCluster.withDb();
  const tried = new Map<string, boolean>();
  cluster.home().failure = ({ id, volumes }) => {
    tried.set(id, volumes[0]?.noPause === true);
    return tried.get(id) === true ? undefined : 'the pause is too long';
  };
  await cluster.setCopies(1, 'data', 3_600_000);
  await cluster.until('the copy fails', () => cluster.record().copyFailure !== undefined);
  await cluster.pass(2);
  const settings = VolumeSettings.create({
    copies: { count: 1, every: { seconds: 3600 }, noPause: true },
  });
  await cluster.write((tx) => updatePolicy(tx, 'data', { settings }, cluster.env.newId));
  await cluster.pass(15);
  assert.deepEqual([[...tried.values()], copyNodes(cluster).length], [[false, true], 1]);
});

test('[VMOV44] a stored copy that was not verified is made again before it is due', async () => {
  const cluster = await MovingCluster.withDb({}, 1n, 2);
  await cluster.setCopies(1, 'data', 3_600_000);
  await cluster.pass(30);
  const made = newestCopyOf(cluster.record());
  assert.equal(made?.verified, true);
  await cluster.write((tx) => {
    const { id, ...record } = cluster.record();
    const standbys = record.standbys.map((each) => ({ ...each, verified: false }));
    volumeRecords.update(tx, id, { ...record, standbys });
  });
  await cluster.pass(120);
  assert.equal(newestCopyOf(cluster.record())?.verified, true);
  assert.notDeepEqual(newestCopyOf(cluster.record())?.capturedAt, made.capturedAt);
  assert.equal(cluster.record().copyFailure, undefined);
});

test('[VMOV8] a standby that fails for 30 minutes is replaced, and keeps its copy until then', async () => {
  const cluster = await MovingCluster.withDb();
  await cluster.setCopies(1);
  await cluster.pass(10);
  const first = cluster.runner(copyNodes(cluster)[0]);
  first.failure = ({ work }) => (work?.case === 'receive' ? 'input/output error' : undefined);
  await cluster.pass(25 * 60);
  assert.deepEqual(copyNodes(cluster), [first.engine.id]);
  assert.match(cluster.record().copyFailure?.error ?? '', /input\/output error$/);
  await cluster.until('it is replaced', () => {
    assert.ok(copyNodes(cluster).length > 0);
    return first.directories.size === 0;
  });
  assert.equal(cluster.record().copyFailure, undefined);
});

for (const names of [
  ['data', 'logs'],
  ['logs', 'data'],
]) {
  test(`[VMOV43] ${names[1]} gets its first copy at once, though ${names[0]} has a recent one`, async () => {
    const cluster = await MovingCluster.withDb({ also: 'logs' });
    for (const name of names) {
      await cluster.setCopies(1, name, 3_600_000);
      await cluster.pass(60);
      assert.ok(newestCopyOf(cluster.record(name)), name);
    }
    const [first, second] = names.map((name) => newestCopyOf(cluster.record(name))?.capturedAt);
    assert.deepEqual(first, second, 'both are captured together');
  });
}

test('[VMOV9] [VMOV10] a failover uses the copy where it is; the old node keeps its data when it returns', async () => {
  const cluster = await MovingCluster.withDb({ also: 'logs' });
  for (const name of ['data', 'logs']) await cluster.setCopies(1, name);
  await cluster.pass(60);
  const home = cluster.home();
  const standby = cluster.runner(copyNodes(cluster)[0]);
  home.kill(true);
  const lost = cluster.latest.get('data');
  await cluster.pass(60);
  assert.match(cluster.errorOf(), /\(down.*may still be serving.*skein volume failover data$/);
  await cluster.failOver();
  await cluster.settle();
  assert.deepEqual([cluster.home(), cluster.home('logs')], [standby, standby]);
  home.revive();
  await cluster.pass(60);
  assert.deepEqual([...home.engine.volumes], []);
  assert.ok(cluster.keeps(lost));
  assert.deepEqual(
    cluster.record().setAside.map(({ reason, pending }) => [reason, pending]),
    [[SetAsideDataReason.FAILOVER, false]],
  );
});

test('[VMOV47] a failover to a deleted copy changes no home, and the next one takes another copy', async () => {
  const cluster = await MovingCluster.withDb();
  await cluster.setCopies(2);
  await cluster.pass(60);
  const home = cluster.home();
  home.kill(true);
  await cluster.pass(60);
  const pruned = cluster.runner(newestCopyOf(cluster.record())?.place?.nodeId);
  pruned.directories.clear();
  await cluster.failOver();
  await cluster.pass(30);
  assert.match(cluster.record().outcome?.error ?? '', /^the copy of data on node .* was deleted/);
  assert.equal(cluster.home(), home);
  await cluster.failOver();
  await cluster.settle();
  assert.ok(![home, pruned].includes(cluster.home()));
});

test('[VMOV47] a failover is called off if the node returns before the commit', async () => {
  const cluster = await MovingCluster.withDb();
  await cluster.setCopies(1);
  await cluster.pass(10);
  const home = cluster.home();
  const target =
    cluster.others().find(({ engine }) => !copyNodes(cluster).includes(engine.id)) ?? assert.fail();
  home.kill(true);
  await cluster.pass(60);
  target.kill(false);
  await cluster.failOver(target.engine.id);
  cluster.accept('data', () => false);
  home.revive();
  await cluster.settle();
  assert.equal(cluster.record().outcome?.error, `node ${home.engine.id} is back with the data`);
});

test('[VMOV10] a reset keeps the last copy of a lost volume', async () => {
  const cluster = await MovingCluster.withDb();
  await cluster.setCopies(1);
  await cluster.pass(30);
  cluster.home().kill(true);
  await cluster.pass(60);
  const { place, directory } = newestCopyOf(cluster.record()) ?? assert.fail();
  const copy = () => cluster.runner(place?.nodeId).directories.get(`data.skein-${directory}`)?.data;
  const before = copy();
  cluster.accept('data', () => true);
  await cluster.write((tx) => reset(tx, cluster.record().id, cluster.stage.nowMs()));
  await cluster.pass(120);
  assert.equal(copy(), before ?? 'a copy');
  assert.equal(cluster.where().length, 1);
});

test('[VMOV142] a volume that moves with one that is adopted after the commit is still swapped in', async () => {
  for (const name of ['data', 'logs']) {
    const cluster = await MovingCluster.withDb({ also: 'logs' });
    await cluster.move();
    await cluster.until(
      'the commit',
      () => cluster.record().operation?.step === VolumeOperationStep.SWAPPING,
    );
    const { engine } = cluster.home();
    engine.volumes.set(name, 'by hand');
    cluster.accept(name, (data) => data === 'by hand');
    await cluster.write((tx) => adopt(tx, cluster.record(name).id, engine.id, cluster.env.nowMs()));
    await cluster.settle();
    assert.deepEqual(cluster.where(), [engine.id]);
  }
});

test('[PRB151] a task whose volume a drain leaves behind waits without advice', async () => {
  const cluster = await MovingCluster.withDb();
  await cluster.write((tx) => drainWithVolumes(tx, cluster.home().engine.id, true));
  await cluster.pass(30);
  assert.match(cluster.errorOf(), /\(drained\)\. The task starts when the node is active again$/);
});

test('[SVC133] a replacement does not wait for a database whose move has lost its source', async () => {
  const cluster = await MovingCluster.withDb();
  const home = cluster.home();
  const constraints = [`node.id!=${home.engine.id}`];
  await cluster.deploy('web', {
    image: 'web',
    mounts: [],
    constraints,
    serviceLabels: needing('db'),
  });
  await cluster.pass(20);
  await cluster.move();
  await cluster.until('the database has stopped', () => cluster.where('db').length === 0);
  home.kill(true);
  await cluster.pass(60);
  assert.match(cluster.record().operation?.error ?? '', /^waiting for node/);
  const { engine } = cluster.runner(cluster.where('web')[0]);
  engine.crash(engine.running[0] ?? assert.fail());
  await cluster.pass(30);
  assert.deepEqual([cluster.where('db').length, cluster.where('web').length], [0, 1]);
});
