/** The checks of standbys and of their copies, for volumes that fail over by hand. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { workNotes } from '../../../src/main/cli/volume/notes.ts';
import { VOLUME_COLUMNS } from '../../../src/main/cli/volume/present.ts';
import { VolumeProblems } from '../../../src/main/status/problems/data/volumes.ts';
import { planFailover } from '../../../src/main/workloads/volumes/moves/failover.ts';
import { tasksMovingTo } from '../../../src/main/workloads/volumes/moves/jobs.ts';
import { revert } from '../../../src/main/workloads/volumes/moves/revert.ts';
import { newestCopyOf } from '../../../src/shared/model/data/volume-moves.ts';
import { MountType } from '../../../src/shared/wire/gen/types.ts';
import { FailOverVolumeRequest, NamedVolume } from '../../../src/shared/wire/gen/volumes.ts';
import { longTest } from '../../support/long.ts';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';
import { listedVolumes } from './status.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';

async function withStandby(options: Options = {}, nodes = 3) {
  const cluster = await MovingCluster.withDb(options, 1n, nodes);
  if (options.also !== undefined) await cluster.setCopies(1, options.also);
  await cluster.setCopies(1);
  await cluster.until('there are two copies', () => !!cluster.record().standbys[0]?.previous);
  const { stage, world } = cluster;
  const context = { store: stage.store, nowMs: stage.nowMs, turns: world.time.turns };
  return {
    cluster,
    standby: cluster.runner(cluster.record().standbys[0]?.place?.nodeId),
    problems: () =>
      new VolumeProblems(context)
        .read()
        .found.map(({ code, reason }) => `${code}: ${reason}`)
        .join('\n'),
    plan: () =>
      stage.store.view((view) =>
        planFailover(view, FailOverVolumeRequest.create({ id: cluster.record().id })),
      ).summary,
  };
}

const copyAgeMs = (cluster: MovingCluster): number =>
  cluster.stage.nowMs() - hostDate(newestCopyOf(cluster.record())?.capturedAt).getTime();

test('[VMOV20] a standby asks the registry once for each image, and again when the image is pruned', async () => {
  const { cluster, standby, problems } = await withStandby({
    serviceLabels: { 'com.skein.pull': 'always' },
  });
  cluster.stage.begin();
  await cluster.pass(90);
  assert.deepEqual([[...standby.images], standby.pulls], [['db'], 1]);
  standby.images.clear();
  await cluster.until('it has the image again', () => standby.images.has('db'), 30);
  await cluster.deploy('db', { image: 'db:2', replicas: 0 });
  await cluster.until('it has the new image', () => standby.images.has('db:2'), 10);
  standby.pullError = () => 'connection refused';
  await cluster.pass(60);
  assert.deepEqual([problems(), standby.pulls], ['', 3]);
  const mayFetch = cluster
    .others()
    .map(({ engine }) => cluster.stage.store.view((view) => tasksMovingTo(view, engine.id).length));
  assert.deepEqual(
    mayFetch,
    cluster.others().map((each) => Number(each === standby)),
  );
});

test('[VMOV21] a standby that fails keeps getting copies and is a problem, until a node that passes replaces it', async () => {
  const { cluster, standby, problems, plan } = await withStandby({}, 4);
  for (const runner of cluster.others()) runner.pullError = () => 'no matching manifest';
  await cluster.deploy('db', { image: 'db:2' });
  await cluster.pass(300);
  const cause = `node ${standby.engine.id} cannot run the task: no matching manifest`;
  assert.equal(problems(), `standby-unusable: its tasks could not start on its standby: ${cause}`);
  assert.deepEqual(workNotes(NamedVolume.create({ name: 'data', record: cluster.record() }), []), [
    `the tasks of volume data could not start on its standby: ${cause}`,
  ]);
  assert.ok(copyAgeMs(cluster) < 30_000 && standby.pulls <= 7, `${standby.pulls} pulls`);
  const home = cluster.home();
  home.kill(true);
  await cluster.pass(30);
  assert.equal(plan().startProblem, cause);
  home.revive();

  const able = cluster.others().findLast((each) => each !== standby) ?? assert.fail();
  able.pullError = () => undefined;
  await cluster.until('it is replaced', () => {
    assert.ok(newestCopyOf(cluster.record()));
    return standby.directories.size === 0;
  });
  const { standbys, startChecks } = cluster.record();
  const nodeIds = [...standbys, ...startChecks].map(({ place }) => place?.nodeId);
  assert.deepEqual([nodeIds, problems()], [[able.engine.id, able.engine.id], '']);
});

test("[VMOV20] a directory that stays on the volume's node fails the check", async () => {
  const mounts = [
    {
      type: MountType.VOLUME,
      source: 'data',
      target: '/data',
      volumeOptions: { labels: { 'com.docker.stack.namespace': 'shop' } },
    },
    { type: MountType.BIND, source: '/srv/uploads', target: '/uploads' },
  ];
  const { cluster, problems } = await withStandby({ mounts });
  await cluster.pass(60);
  assert.match(
    problems(),
    /^standby-unusable: .* lacks directory \/srv\/uploads, which is on node/,
  );
  assert.ok(copyAgeMs(cluster) < 30_000);
});

for (const isInPlace of [true, false]) {
  test(`[VMOV22] a damaged copy is not ${isInPlace ? 'promoted' : 'sent'}, and all volumes of the task go back one copy`, async () => {
    const { cluster, standby } = await withStandby({ also: 'logs' });
    const home = cluster.home();
    const { directory, previous } = cluster.record('logs').standbys[0] ?? assert.fail();
    home.kill(true);
    standby.damage('logs', directory);
    await cluster.pass(30);
    const target = cluster.others().find((each) => (each === standby) === isInPlace);
    await cluster.failOver(target?.engine.id);
    await cluster.pass(15);
    assert.match(
      cluster.record().outcome?.error ?? '',
      /^the copy of logs on node \w+ is damaged: .* That node has a sound copy of 20.* Run the command again/,
    );
    assert.equal(cluster.home(), home);
    for (const name of ['data', 'logs'])
      assert.deepEqual(newestCopyOf(cluster.record(name))?.capturedAt, previous?.capturedAt);
    await cluster.failOver(target?.engine.id);
    await cluster.settle();
    assert.equal(cluster.home(), target);
  });
}

test('[VMOV22] a user can still choose the only copy, although it is damaged', async () => {
  const { cluster, standby } = await withStandby();
  const { directory, spareDirectory } = cluster.record().standbys[0] ?? assert.fail();
  cluster.home().kill(true);
  for (const each of [directory, spareDirectory]) standby.damage('data', each);
  await cluster.pass(30);
  await cluster.failOver();
  await cluster.pass(15);
  await assert.rejects(cluster.failOver(), /it has no copy/);
  cluster.accept('data', (data) => data === 'damaged');
  const request = { id: cluster.record().id, directory, nodeId: '', dryRun: false };
  await cluster.write((tx) => void revert(tx, cluster.env, request));
  await cluster.settle();
  assert.equal(cluster.home(), standby);
});

test('[VMOV20] a deleted copy is a problem although copies fail, until the next one', async () => {
  const { cluster, standby, problems } = await withStandby({}, 2);
  standby.failure = ({ work }) => (work?.case === 'receive' ? 'no space' : undefined);
  standby.directories.clear();
  await cluster.pass(90);
  assert.match(problems(), /standby-unusable: .*its copy was deleted/);
  standby.failure = () => undefined;
  await cluster.until('it has passed again', () => problems() === '', 300);
});

/** Between two copies, so that the last one is known. */
async function withFullStandby(nodes: number) {
  const lab = await withStandby({}, nodes);
  const { cluster, standby } = lab;
  await cluster.until('no copy runs', () => cluster.record().copyRun === undefined);
  const { abilities } = standby;
  standby.abilities = { ...abilities, freeBytes: 0 };
  standby.failure = ({ work }) =>
    work?.case === 'receive' ? 'no space left on device' : undefined;
  const makeRoom = (): void => {
    standby.abilities = abilities;
    standby.failure = () => undefined;
  };
  return { ...lab, makeRoom, lastAt: newestCopyOf(cluster.record())?.capturedAt };
}

test("[VMOV45] a standby's full disk is a problem until there is room, and the task keeps running", async () => {
  const { cluster, standby, problems, makeRoom, lastAt } = await withFullStandby(2);
  const [task] = cluster.wanted('db');
  await cluster.pass(400);
  assert.match(problems(), new RegExp(`^copy-failed: .*${standby.engine.id}.*no space left`, 'm'));
  assert.match(problems(), /^copy-overdue: /m);
  const volume = listedVolumes(cluster)[0] ?? assert.fail();
  assert.match(VOLUME_COLUMNS.find(({ title }) => title === 'copy')?.cell(volume) ?? '', /failing/);
  assert.deepEqual(newestCopyOf(cluster.record())?.capturedAt, lastAt);
  makeRoom();
  await cluster.until('the problems end', () => problems() === '', 120);
  assert.ok(copyAgeMs(cluster) < 30_000);
  assert.deepEqual([cluster.wanted('db')[0]?.id, cluster.where().length], [task?.id, 1]);
});

longTest(
  '[VMOV8] [VMOV9] the only standby keeps its last copy on a full disk, and a failover states its age',
  async () => {
    const { cluster, standby, plan, lastAt } = await withFullStandby(2);
    await cluster.pass(35 * 60);
    cluster.home().kill(true);
    await cluster.pass(40);
    assert.deepEqual(plan().dataAt, lastAt);
    await cluster.failOver();
    await cluster.until('the standby is the home', () => cluster.home() === standby);
    await cluster.settle();
  },
);
