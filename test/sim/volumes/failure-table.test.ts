/** Source, target and leader die in every step. Each start of a task is checked for lost data and a second writer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { beginRestore } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { newestCopyOf } from '../../../src/shared/model/data/volume-moves.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import {
  SetAsideDataReason,
  VolumeOperationStep,
  VolumeSnapshot,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { RUNS_LONG } from '../../support/long.ts';
import { type JobRunner, TORN } from './job-runner.ts';
import { MovingCluster } from './moving-cluster.ts';

const { COPYING, STOPPING, FINAL, SWAPPING } = VolumeOperationStep;
const STEPS = { COPYING, STOPPING, FINAL, SWAPPING };
const VICTIMS = ['source', 'target', 'leader'] as const;

/** A restart that nobody notices, a connection that closes, and a host that falls silent. */
const DEATHS = [
  { seconds: 2, isSilent: false },
  { seconds: 70, isSilent: false },
  { seconds: 70, isSilent: true },
] as const;

type Death = (typeof DEATHS)[number];

/** In CI, a victim dies in one way in each step, and the ways rotate. */
const deathsOf = (victim: (typeof VICTIMS)[number], turn: number): readonly Death[] =>
  DEATHS.filter((_, at) => RUNS_LONG || at === (VICTIMS.indexOf(victim) + turn) % DEATHS.length);

/** Without a runner it is the leader that dies. */
async function die(
  cluster: MovingCluster,
  runner: JobRunner | undefined,
  death: Death,
): Promise<void> {
  if (runner === undefined) cluster.stage.end();
  else runner.kill(death.isSilent);
  await cluster.pass(death.seconds);
}

function revive(cluster: MovingCluster, runner: JobRunner | undefined): void {
  if (runner === undefined) cluster.stage.begin();
  else runner.revive();
}

async function reach(cluster: MovingCluster, step: VolumeOperationStep): Promise<void> {
  await cluster.until(`step ${step}`, () => cluster.record().operation?.step === step);
  // In the middle of its jobs.
  await cluster.pass(1);
  assert.equal(cluster.record().operation?.step, step);
}

/** Every directory on a node is one that the record lists, and the other way round. */
async function checkTidy(cluster: MovingCluster): Promise<void> {
  await cluster.until('no copy is being made', () => cluster.record().copyRun === undefined);
  const listed = (): string[] => {
    const { setAside, standbys } = cluster.record();
    const spares = standbys.map(({ place, spareDirectory }) => ({
      place,
      directory: spareDirectory,
    }));
    return [...setAside, ...standbys, ...spares]
      .filter(({ directory }) => directory !== '')
      .map(({ place, directory }) => `${place?.nodeId} data.skein-${directory}`)
      .toSorted();
  };
  const found = (): string[] =>
    [...cluster.runners]
      .flatMap(([id, { directories }]) => [...directories.keys()].map((key) => `${id} ${key}`))
      .toSorted();
  await cluster.until(
    'the nodes have what the record lists',
    () => listed().join() === found().join(),
  );
}

for (const [turn, [name, step]] of Object.entries(STEPS).entries()) {
  for (const victim of VICTIMS) {
    test(`[VMOV1] [VMOV2] [VMOV3] [VMOV4] a drain still moves the volume if its ${victim} dies in ${name}`, async () => {
      for (const death of deathsOf(victim, turn + 1)) {
        const cluster = await MovingCluster.withDb();
        const source = cluster.home();
        await cluster.setNode(source.engine.id, { availability: NodeSpecAvailability.DRAIN });
        await reach(cluster, step);
        const target = cluster.runner(cluster.record().operation?.target?.nodeId);
        const runner = { source, target, leader: undefined }[victim];
        await die(cluster, runner, death);
        if (victim === 'source' && step !== SWAPPING)
          assert.equal(cluster.home(), source, 'no commit');
        if (victim === 'source' && step === SWAPPING && death.seconds > 10)
          assert.deepEqual(
            cluster.where(),
            [target.engine.id],
            'the target does not wait for the source',
          );
        revive(cluster, runner);
        await cluster.until('the volume has moved', () => cluster.home() !== source);
        await cluster.settle();
        await checkTidy(cluster);
        const { epoch, setAside } = cluster.record();
        assert.equal(epoch, 2);
        assert.deepEqual(
          setAside.map(({ place, reason }) => [place?.nodeId, reason]),
          [[source.engine.id, SetAsideDataReason.MOVED]],
        );
      }
    });
  }
}

for (const [name, step] of Object.entries({ COPYING, STOPPING, FINAL })) {
  test(`[VMOV2] a move whose target dies in ${name} leaves the task on its node`, async () => {
    const cluster = await MovingCluster.withDb();
    const source = cluster.home();
    await cluster.move();
    await reach(cluster, step);
    cluster.runner(cluster.record().operation?.target?.nodeId).kill(true);
    await cluster.settle();
    assert.equal(cluster.home(), source);
    assert.match(cluster.record().outcome?.error ?? '', /^node n\d is down$/);
  });
}

test('[VMOV9] when the target dies after the commit, a failover goes back to the source without loss', async () => {
  const cluster = await MovingCluster.withDb();
  const source = cluster.home();
  await cluster.move();
  await reach(cluster, SWAPPING);
  const target = cluster.home();
  await die(cluster, target, DEATHS[2]);
  assert.match(
    cluster.errorOf(),
    new RegExp(
      `is down\\. To use its copy .* on node ${source.engine.id}: skein volume failover data$`,
    ),
  );
  await cluster.failOver();
  cluster.accept('data', () => false);
  await cluster.settle();
  assert.equal(cluster.home(), source);
  target.revive();
  await checkTidy(cluster);
  assert.deepEqual(cluster.where(), [source.engine.id]);
});

async function withCopy(): Promise<MovingCluster> {
  const cluster = await MovingCluster.withDb();
  await cluster.setCopies(1);
  await cluster.pass(50);
  return cluster;
}

const copyOf = (cluster: MovingCluster): string => {
  const { place, directory } = newestCopyOf(cluster.record()) ?? assert.fail('no copy');
  return cluster.runner(place?.nodeId).directories.get(`data.skein-${directory}`)?.data ?? TORN;
};

for (const victim of VICTIMS) {
  test(`[VMOV7] the previous copy counts, and a newer one follows, if the ${victim} dies while a copy is sent`, async () => {
    for (const death of deathsOf(victim, 1)) {
      const cluster = await withCopy();
      await cluster.until('a copy begins', () => cluster.record().copyRun !== undefined);
      await cluster.pass(1.5);
      const target = cluster.runner(cluster.record().copyRun?.target?.nodeId);
      const runner = { source: cluster.home(), target, leader: undefined }[victim];
      const before = copyOf(cluster);
      assert.notEqual(before, TORN);
      await die(cluster, runner, death);
      assert.equal(copyOf(cluster), before, 'the previous copy counts');
      revive(cluster, runner);
      await cluster.until('there is a newer copy', () => copyOf(cluster) !== before);
      assert.ok(Number(copyOf(cluster)) > Number(before));
      assert.equal(cluster.record().copyFailure, undefined);
    }
  });

  for (const [turn, [name, step]] of Object.entries({ COPYING, SWAPPING }).entries()) {
    test(`[VMOV9] [VMOV10] a failover can complete, and keeps the old data, if its ${victim} dies in ${name}`, async () => {
      for (const death of deathsOf(victim, turn + 1)) {
        const cluster = await withCopy();
        const home = cluster.home();
        const source = cluster.runner(newestCopyOf(cluster.record())?.place?.nodeId);
        const target = cluster.others().find((each) => each !== source) ?? assert.fail();
        await die(cluster, home, DEATHS[2]);
        const lost = cluster.latest.get('data');
        await cluster.failOver(target.engine.id);
        await reach(cluster, step);
        const runner = { source, target, leader: undefined }[victim];
        await die(cluster, runner, death);
        revive(cluster, runner);
        await cluster.pass(60);
        if (cluster.home() === home) await cluster.failOver(target.engine.id);
        await cluster.settle();
        assert.equal(cluster.home(), target);
        home.revive();
        await cluster.until('the old data is set aside', () => !home.engine.volumes.has('data'));
        await checkTidy(cluster);
        assert.ok(cluster.keeps(lost));
      }
    });
  }

  for (const [name, step] of Object.entries({ COPYING, STOPPING, SWAPPING })) {
    test(`[VMOV11] a restore completes or leaves the volume on its node if its ${victim} dies in ${name}`, async () => {
      const cluster = await MovingCluster.withDb();
      const source = cluster.home();
      const target = cluster.others()[0] ?? assert.fail();
      const snapshot = VolumeSnapshot.create({ id: 'restored' });
      const restore = {
        recordId: cluster.record().id,
        snapshot,
        dataAt: undefined,
        nodeId: target.engine.id,
      };
      await cluster.write((tx) => void beginRestore(tx, cluster.env, restore));
      cluster.accept('data', (data) => data === 'restored');
      await reach(cluster, step);
      const runner = { source, target, leader: undefined }[victim];
      await die(cluster, runner, DEATHS[2]);
      revive(cluster, runner);
      await cluster.settle();
      await checkTidy(cluster);
      const hasFailed = victim === 'target' && step === COPYING;
      assert.equal(cluster.home(), hasFailed ? source : target);
      const reasons = cluster.record().setAside.map(({ reason }) => reason);
      assert.deepEqual(reasons, hasFailed ? [] : [SetAsideDataReason.RESTORE]);
    });
  }
}
