/** Standby copies when the manager, the volume's node or a standby goes back to a snapshot. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeProblems } from '../../../src/main/status/problems/data/volumes.ts';
import { putTarget } from '../../../src/main/workloads/volumes/backups/stored.ts';
import {
  undecidedBackups,
  unknownBackups,
} from '../../../src/main/workloads/volumes/backups/unknown.ts';
import { planFailover } from '../../../src/main/workloads/volumes/moves/failover.ts';
import { revert } from '../../../src/main/workloads/volumes/moves/revert.ts';
import { removeSetAside } from '../../../src/main/workloads/volumes/operations.ts';
import { copyHistories, volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { confirmPlace, markUnconfirmed } from '../../../src/main/workloads/volumes/unconfirmed.ts';
import { unknownCopiesOf } from '../../../src/shared/model/data/unknown-copies.ts';
import { newestCopyOf } from '../../../src/shared/model/data/volume-moves.ts';
import { StoredBackupTarget, UnknownBackups } from '../../../src/shared/wire/gen/backups.ts';
import { FailOverVolumeRequest } from '../../../src/shared/wire/gen/volumes.ts';
import { longTest } from '../../support/long.ts';
import { TEST_SEED } from '../../support/seed.ts';
import { Choices } from '../leader/choices.ts';
import { forbidUnknownCopies } from './invariants.ts';
import { MovingCluster } from './moving-cluster.ts';
import { snapshotDisk, snapshotStore } from './snapshots.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';

const NAMES = ['data', 'logs'];

async function setCopies(cluster: MovingCluster, count: number): Promise<void> {
  for (const name of NAMES) await cluster.setCopies(count, name);
}

const standbyOf = (cluster: MovingCluster) =>
  cluster.runner(newestCopyOf(cluster.record())?.place?.nodeId);

function nextCopy(cluster: MovingCluster): Promise<void> {
  const sinceMs = cluster.world.time.nowMs();
  return cluster.until('there is a new copy', () =>
    NAMES.every(
      (name) => hostDate(newestCopyOf(cluster.record(name))?.capturedAt).getTime() > sinceMs,
    ),
  );
}

async function withCopies(): Promise<MovingCluster> {
  const cluster = await MovingCluster.withDb({ also: 'logs' });
  await setCopies(cluster, 1);
  await cluster.pass(70);
  return cluster;
}

function problemsOf({ stage, world }: MovingCluster): string[] {
  const context = { store: stage.store, nowMs: stage.nowMs, turns: world.time.turns };
  const { found } = new VolumeProblems(context).read();
  return found.flatMap(({ code, reason }) => (code === 'unknown-copy' ? reason : []));
}

/** The data of the newest complete copy on any disk. It is the time of the last write. */
const newestCopied = ({ runners }: MovingCluster): string =>
  String(
    Math.max(
      ...[...runners.values()].flatMap(({ directories }) =>
        [...directories.values()].map(({ capturedAt, data }) => (capturedAt ? Number(data) : 0)),
      ),
    ),
  );

/** The manager and the volumes' node return from one snapshot. Resolves with the data that only the standby has. */
async function goBack(cluster: MovingCluster, meanwhile?: () => Promise<void>): Promise<string> {
  const home = cluster.home();
  const [rewindStore, rewindDisk] = [snapshotStore(cluster), snapshotDisk(cluster, home)];
  await meanwhile?.();
  await cluster.pass(70);
  await nextCopy(cluster);
  rewindDisk();
  await rewindStore();
  return newestCopied(cluster);
}

async function disturb(cluster: MovingCluster, random: Choices): Promise<void> {
  const { stage } = cluster;
  const runner = random.pick([...cluster.runners.values()]);
  const faults: (() => unknown)[] = [
    () => stage.begin(),
    () => stage.setClock(random.pick([-30_000, 0, 30_000])),
    () => (runner.isOld = !runner.isOld),
    () => setCopies(cluster, random.pick([0, 1, 1, 2])),
    async () => {
      runner.kill(random.chance(50));
      await cluster.pass(random.pick([1, 40]));
      runner.revive();
    },
    async () => {
      if (runner === cluster.home()) return;
      const rewind = snapshotDisk(cluster, runner);
      await cluster.pass(random.pick([25, 250]));
      rewind();
      runner.revive();
    },
    // An older leader begins a copy without noting it in the history.
    () =>
      cluster.write((tx) => {
        const runId = cluster.env.newId();
        for (const { id, value } of volumeRecords.all(tx))
          if (value.copyRun)
            volumeRecords.update(tx, id, { ...value, copyRun: { ...value.copyRun, id: runId } });
      }),
  ];
  if (random.chance(50)) {
    for (let i = 0; i < 40 && !cluster.record().copyRun; i += 1) await cluster.pass(0.5);
  }
  await cluster.pass(random.pick([0, 1, 2.9, 3.4, 10]));
  await random.pick(faults)();
}

async function play(seed: bigint): Promise<void> {
  const random = new Choices(seed);
  const cluster = await MovingCluster.withDb({ also: 'logs' }, seed);
  let hasGoneBack = false;
  forbidUnknownCopies(cluster, () => hasGoneBack);
  await setCopies(cluster, random.pick([0, 1]));
  for (let i = random.pick([0, 12, 12]); i > 0; i -= 1) await disturb(cluster, random);
  cluster.stage.setClock(0);
  await cluster.pass(60);
  for (const runner of cluster.runners.values()) {
    runner.isOld = false;
    runner.revive();
  }
  await cluster.pass(random.below(200) / 10);
  // The snapshot may be from the moment before the leader deletes the copies.
  if (random.chance(30)) await setCopies(cluster, 0);
  const lost = await goBack(cluster, () => setCopies(cluster, random.pick([1, 2])));
  hasGoneBack = true;
  const late = random.pick(cluster.others());
  if (random.chance(50)) late.kill(false);
  cluster.home().revive();
  await cluster.pass(30);
  await setCopies(cluster, random.pick([0, 1, 2]));
  await cluster.pass(random.pick([0, 300]));
  late.revive();
  await setCopies(cluster, 1);
  await cluster.pass(120);
  await nextCopy(cluster);
  assert.ok(cluster.keeps(lost), 'the newest data is gone');
  assert.equal(problemsOf(cluster).length, 1);
  const [history] = cluster.stage.store.view((view) => copyHistories.find(view, 'data'));
  assert.ok(history?.value.standbys.every(({ runIds }) => runIds.length <= 8));
}

async function playSeeds(count: bigint): Promise<void> {
  for (let seed = (TEST_SEED - 1n) * count + 1n; seed <= TEST_SEED * count; seed += 1n) {
    await play(seed).catch((cause: unknown) => {
      throw new Error(`seed ${seed}`, { cause });
    });
  }
}

test('[VMOV55] [VMOV56] no fault makes a copy unknown, and a store that goes back loses none', () =>
  playSeeds(4n));

longTest(
  '[VMOV55] [VMOV56] many seeds: no fault makes a copy unknown, and a store that goes back loses none',
  () => playSeeds(60n),
);

test('[VMOV57] [BAK86] the advised revert takes the unknown copies of all volumes, and ends the problems of unknown copies and backups', async () => {
  const cluster = await withCopies();
  const lost = await goBack(cluster);
  cluster.home().revive();
  await cluster.pass(60);
  const [, name, directory = ''] =
    /"skein volume revert (\w+)\.skein-(\w+)"/.exec(problemsOf(cluster).join()) ?? [];
  await cluster.write((tx) => {
    const target = { name: 'vault', location: '/vault', id: 't' };
    putTarget(tx, { ...StoredBackupTarget.create({ target, passphrase: 'p' }), secretId: 's' });
    for (const each of NAMES) {
      const found = { targetId: 't', name: each, backups: [{ id: each, pointId: 'p' }] };
      unknownBackups.create(tx, `unknown-${each}`, UnknownBackups.create(found));
    }
  });
  assert.equal(cluster.stage.store.view(undecidedBackups).length, 2);
  const taken = new Set<string>();
  for (const each of NAMES) cluster.accept(each, (data) => data === lost && !!taken.add(each));
  const request = { id: cluster.record(name).id, directory, nodeId: '', dryRun: false };
  await cluster.write((tx) => void revert(tx, cluster.env, request));
  await cluster.settle();
  assert.deepEqual([taken.size, problemsOf(cluster)], [2, []]);
  assert.deepEqual(cluster.stage.store.view(undecidedBackups), []);
});

test('[VMOV57] after a cluster restore, a confirmation ends the problem and keeps the copies until they are removed', async () => {
  const cluster = await withCopies();
  const restore = snapshotStore(cluster);
  await cluster.pass(70);
  await nextCopy(cluster);
  const [standby, copied] = [standbyOf(cluster), newestCopied(cluster)];
  await restore();
  const ids = NAMES.map((name) => cluster.record(name).id);
  await cluster.write((tx) => ids.forEach((id) => markUnconfirmed(tx, cluster.env, id)));
  await cluster.pass(30);
  assert.match(problemsOf(cluster).join(), /run "skein volume confirm data logs"$/);
  await cluster.write((tx) => ids.forEach((id) => confirmPlace(tx, id)));
  await cluster.pass(70);
  assert.deepEqual(
    [problemsOf(cluster), cluster.keeps(copied), standby.directories.size],
    [[], true, 8],
  );
  for (const { id, setAside } of NAMES.map((name) => cluster.record(name))) {
    for (const { directory } of setAside)
      await cluster.write((tx) => removeSetAside(tx, { id, directory }, cluster.env.newId));
  }
  await cluster.until('they are deleted', () => standby.directories.size === 4);
});

test("[VMOV57] if the volume's node does not return, a failover takes the unknown copy and states its time", async () => {
  const cluster = await withCopies();
  const lost = await goBack(cluster);
  await cluster.pass(40);
  const [copy] = unknownCopiesOf(cluster.record());
  await cluster.failOver();
  assert.deepEqual(cluster.record().operation?.dataAt, copy?.at);
  for (const name of NAMES) cluster.accept(name, (data) => data === lost);
  await cluster.settle();
  assert.deepEqual(problemsOf(cluster), []);
});

test('[VMOV57] the copies of a volume without a record are listed, and set aside when it gets one', async () => {
  const cluster = await MovingCluster.withDb({ volume: 'other' });
  const rewind = snapshotStore(cluster);
  await cluster.deploy('db', { also: 'logs' });
  await setCopies(cluster, 1);
  await cluster.pass(70);
  await cluster.remove('db');
  await nextCopy(cluster);
  await rewind();
  await cluster.pass(30);
  assert.match(problemsOf(cluster).join('\n'), /^.* a copy of data, logs .* has no such volume.*$/);
  cluster.latest.clear();
  await cluster.deploy('db', { also: 'logs' });
  await cluster.pass(30);
  assert.match(problemsOf(cluster).join('\n'), /^.* "skein volume revert .* confirm data logs"$/);
});

for (const isReported of [true, false]) {
  test(`[VMOV58] a failover states the true time of a standby that went back, ${isReported ? 'in its question' : 'or fails'}`, async () => {
    const cluster = await withCopies();
    await nextCopy(cluster);
    const [standby, heldAt] = [standbyOf(cluster), newestCopyOf(cluster.record())?.capturedAt];
    const rewind = snapshotDisk(cluster, standby);
    for (let i = 0; i < 3; i += 1) await nextCopy(cluster);
    cluster.home().kill(false);
    await cluster.pass(40);
    rewind();
    if (isReported) {
      standby.revive();
      await cluster.pass(10);
    } else {
      await cluster.failOver();
      standby.revive();
      await cluster.pass(15);
      assert.match(
        cluster.record().outcome?.error ?? '',
        /^the copy of \w+ on node \w+ is from .*, not /,
      );
    }
    const request = FailOverVolumeRequest.create({ id: cluster.record().id });
    assert.deepEqual(
      cluster.stage.store.view((view) => planFailover(view, request)).summary.dataAt,
      heldAt,
    );
    await cluster.failOver();
    await cluster.settle();
    assert.deepEqual([cluster.home(), problemsOf(cluster)], [standby, []]);
  });
}
