/** The place of a volume after a cluster's restore, restores of several volumes, moves that go back, and reverts. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { silentLog } from '../../../src/main/log.ts';
import { beginRestore } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { revert } from '../../../src/main/workloads/volumes/moves/revert.ts';
import { NodeVolumes } from '../../../src/main/workloads/volumes/node-volumes.ts';
import { adopt, reset, setMode } from '../../../src/main/workloads/volumes/operations.ts';
import { confirmPlace, markUnconfirmed } from '../../../src/main/workloads/volumes/unconfirmed.ts';
import { unconfirmedDoubt } from '../../../src/shared/model/data/volume-place.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import {
  SetAsideDataReason,
  VolumeMode,
  VolumeOperationStep,
  VolumeRecordState,
  VolumeSnapshot,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { ReportVolumesRequest } from '../../../src/shared/wire/gen/volumes.ts';
import type { Options } from './cluster.ts';
import type { JobRunner } from './job-runner.ts';
import { MovingCluster } from './moving-cluster.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';

const BOTH = ['data', 'wal'];

async function threeNodes(options?: Options) {
  const cluster = await MovingCluster.withDb(options);
  const [target = assert.fail(), third = assert.fail()] = cluster.others();
  const nodes = new NodeVolumes(cluster.stage.leader().store, cluster.env, silentLog);
  nodes.start();
  const { id } = cluster.record();
  return {
    cluster,
    id,
    home: cluster.home(),
    target,
    third,
    /** Reports the volume with a marker of this epoch, without a marker for 0, or no volume. */
    report: ({ engine }: JobRunner, epoch?: number): Promise<void> => {
      const volume = { name: 'data', isLocal: true, recordId: epoch ? id : '', epoch };
      const volumes = epoch === undefined ? [] : [volume];
      return cluster.during(nodes.report(engine.id, ReportVolumesRequest.create({ volumes })));
    },
    restoreCluster: () => cluster.write((tx) => markUnconfirmed(tx, cluster.env, id)),
    setLoose: () =>
      cluster.write((tx) => void setMode(tx, 'data', VolumeMode.LOOSE, cluster.env.newId)),
  };
}

function crashAll({ engine }: JobRunner): void {
  for (const container of engine.running) engine.crash(container);
}

/** The node got the volume after the backup of the cluster was made. */
function giveNewerData(cluster: MovingCluster, { engine }: JobRunner): void {
  engine.volumes.set('data', 'newer');
  cluster.accept('data', (data) => data === 'newer');
}

test('[VAPI32] [VAPI33] after a restore no task starts until all nodes have reported, and then on the newest data', async () => {
  const { cluster, home, target, third, report, restoreCluster } = await threeNodes();
  await restoreCluster();
  crashAll(home);
  giveNewerData(cluster, target);
  await report(home, 1);
  await cluster.pass(30);
  assert.deepEqual(cluster.where(), []);
  assert.match(
    cluster.errorOf(),
    /^waiting for volume data: the cluster was restored, and nodes n\d, n\d may have newer data .*: skein volume confirm data$/,
  );
  await assert.rejects(cluster.move(), /may have newer data on another node/);
  await report(target, 2);
  await cluster.pass(30);
  assert.deepEqual(cluster.where(), [], 'the third node may have a later epoch still');
  await report(third);
  await cluster.settle();
  assert.equal(cluster.home(), target);
  assert.equal(cluster.record().superseded, undefined, 'nothing has used the older data');
});

test('[VAPI32] a running task continues, gets no copies meanwhile, and a user can end the wait', async () => {
  const { cluster, id, home, restoreCluster } = await threeNodes();
  const [task] = cluster.wanted('db');
  await restoreCluster();
  await cluster.setCopies(1);
  await cluster.pass(60);
  assert.equal(cluster.wanted('db')[0]?.id, task?.id);
  assert.deepEqual(cluster.record().standbys, []);
  crashAll(home);
  await cluster.write((tx) => confirmPlace(tx, id));
  await cluster.settle();
  assert.equal(cluster.home(), home);
});

test('[VAPI19] a move from the backup of the cluster does not continue', async () => {
  const { cluster, home, target, restoreCluster } = await threeNodes();
  await cluster.move(target.engine.id);
  await cluster.until(
    'it copies',
    () => cluster.record().operation?.step === VolumeOperationStep.COPYING,
  );
  await restoreCluster();
  await cluster.pass(60);
  assert.equal(cluster.home(), home);
  assert.equal(cluster.record().outcome?.error, 'the cluster was restored');
});

test('[VAPI10] a newer marker stops the task on the older data, and that is recorded until it is confirmed', async () => {
  for (const isUnconfirmed of [true, false]) {
    const { cluster, id, home, target, third, report, restoreCluster } = await threeNodes();
    if (isUnconfirmed) await restoreCluster();
    giveNewerData(cluster, target);
    await report(target, 2);
    await report(home, 1);
    await report(third);
    await cluster.settle();
    const { mode, superseded } = cluster.record();
    assert.deepEqual(
      [cluster.where(), mode, superseded?.nodeId],
      [[target.engine.id], VolumeMode.FOLLOW, home.engine.id],
    );
    await cluster.write((tx) => confirmPlace(tx, id));
    assert.equal(cluster.record().superseded, undefined);
  }
});

test('[VAPI20] a loose volume whose node is lost waits for a restore or a reset', async () => {
  for (const remedy of ['restore', 'reset']) {
    const { cluster, id, home, target, third, report, restoreCluster, setLoose } =
      await threeNodes();
    await setLoose();
    await restoreCluster();
    home.kill(false);
    for (const each of [target, third]) await report(each);
    await cluster.pass(400);
    assert.deepEqual(cluster.where(), []);
    assert.match(cluster.errorOf(), /skein volume reset data.*skein backup restore --lost$/);
    await assert.rejects(
      cluster.write((tx) => confirmPlace(tx, id)),
      /would start without it/,
    );
    if (remedy === 'restore') await restoreFrom(cluster, 'backup', ['data']);
    else {
      cluster.accept('data', () => true);
      await cluster.write((tx) => reset(tx, id, cluster.env.nowMs()));
    }
    await cluster.settle();
  }
});

test('[VAPI20] a loose volume is certain only if its home alone has it', async () => {
  const { cluster, id, home, target, third, report, restoreCluster, setLoose } = await threeNodes();
  await setLoose();
  await restoreCluster();
  for (const each of [home, target, third]) await report(each);
  assert.equal(cluster.record().state, VolumeRecordState.MISSING);
  await report(home, 0);
  assert.deepEqual(
    [cluster.record().unconfirmed, cluster.record().state],
    [undefined, VolumeRecordState.BOUND],
  );

  await restoreCluster();
  crashAll(home);
  giveNewerData(cluster, target);
  for (const each of [home, target]) await report(each, 0);
  await report(third);
  await cluster.pass(30);
  assert.deepEqual(cluster.where(), []);
  assert.match(cluster.errorOf(), /it is on nodes n\d, n\d\. .*skein volume adopt data NODE$/);
  await cluster.write((tx) => adopt(tx, id, target.engine.id, cluster.env.nowMs()));
  await cluster.settle();
  assert.equal(cluster.home(), target);
});

/** The simulated data of a backup is its ID. */
function restoreFrom(cluster: MovingCluster, id: string, names = BOTH): Promise<void> {
  const restores = names.map((name) => {
    cluster.accept(name, (data) => data === `${name} ${id}`);
    const snapshot = VolumeSnapshot.create({ id: `${name} ${id}` });
    return { recordId: cluster.record(name).id, snapshot, dataAt: undefined, nodeId: '' };
  });
  return cluster.write((tx) => void beginRestore(tx, cluster.env, ...restores));
}

/** What the next containers find in their volumes. */
function watchStarts(cluster: MovingCluster): readonly (string | undefined)[][] {
  const starts: (string | undefined)[][] = [];
  const check = cluster.onStart;
  cluster.onStart = (engine, container) => {
    starts.push(BOTH.map((name) => engine.volumes.get(name)));
    check(engine, container);
  };
  return starts;
}

test('[VMOV11] the volumes of one restore are all replaced before their task starts, or none is', async () => {
  const { cluster, home } = await threeNodes({ also: 'wal' });
  const starts = watchStarts(cluster);
  home.failure = ({ volumes }) =>
    volumes.some(({ name }) => name === 'wal') ? 'damaged' : undefined;
  await restoreFrom(cluster, 'monday');
  await cluster.settle();
  assert.deepEqual([starts, cluster.record().epoch], [[], 1]);
  home.failure = () => undefined;
  await restoreFrom(cluster, 'sunday');
  await cluster.settle();
  assert.deepEqual(starts, [['data sunday', 'wal sunday']]);
});

const isQuiet = (cluster: MovingCluster): boolean =>
  cluster.record().operation === undefined && cluster.record().trial === undefined;

test('[VMOV12] a move whose task is rejected goes back with all its volumes, and says why', async () => {
  const { cluster, home, target } = await threeNodes({ also: 'wal' });
  target.engine.rejection = 'network lan not found';
  await cluster.move(target.engine.id);
  const operationId = cluster.record().operation?.id;
  await cluster.until('it has ended', () => isQuiet(cluster));
  await cluster.settle();
  const [from, to] = [home.engine.id, target.engine.id];
  for (const name of BOTH) {
    const { outcome } = cluster.record(name);
    assert.deepEqual(
      [cluster.home(name).engine.id, outcome?.operationId, outcome?.error],
      [
        from,
        operationId,
        `service db cannot start on node ${to}: network lan not found. The volume went back to node ${from}`,
      ],
    );
  }
});

test('[VMOV42] a move that goes back does not wait for another that leaves the same node', async () => {
  const { cluster, home, target } = await threeNodes();
  await cluster.deploy('other', { volume: 'big' });
  await cluster.pass(10);
  await cluster.move(target.engine.id, 'big');
  await cluster.pass(60);
  target.engine.rejection = 'network lan not found';
  await cluster.move(target.engine.id);
  const slow = cluster.others().find((each) => each !== target) ?? assert.fail();
  slow.jobTicks = 100_000;
  await cluster.move(slow.engine.id, 'big');
  await cluster.until('db is back', () => cluster.record().epoch === 3 && home.isWriting('data'));
  assert.equal(cluster.record('big').operation?.target?.nodeId, slow.engine.id);
});

test('[VMOV12] a move goes back also if the task was waiting for its health check before it', async () => {
  const { cluster, home, target } = await threeNodes();
  const { id, status } = cluster.wanted('db')[0] ?? assert.fail();
  await cluster.write((tx) =>
    tx.tasks.patch(id, { status: { ...status, state: TaskState.STARTING } }),
  );
  target.engine.rejection = 'network lan not found';
  await cluster.move(target.engine.id);
  await cluster.until('db is back', () => cluster.record().epoch === 3 && home.isWriting('data'));
});

test('[VAPI33] a volume whose node has reported that it lacks it cannot be confirmed', async () => {
  const { cluster, id, home, report, restoreCluster } = await threeNodes();
  await restoreCluster();
  await report(home);
  assert.deepEqual(unconfirmedDoubt(cluster.record(), false, () => [])?.command, ['node', 'ls']);
  await assert.rejects(
    cluster.write((tx) => confirmPlace(tx, id)),
    /does not have it/,
  );
});

test('[VMOV11] a standby gets the restored data without waiting for its schedule', async () => {
  const { cluster, id } = await threeNodes();
  await cluster.setCopies(1, 'data', 3_600_000);
  await cluster.pass(60);
  const capturedAt = () =>
    hostDate(cluster.record().standbys[0]?.capturedAt ?? assert.fail()).getTime();
  const before = capturedAt();
  const snapshot = VolumeSnapshot.create({ id: 'restored' });
  cluster.accept('data', (data) => data === 'restored');
  const restore = { recordId: id, snapshot, dataAt: undefined, nodeId: '' };
  await cluster.write((tx) => void beginRestore(tx, cluster.env, restore));
  await cluster.until('there is a new copy', () => capturedAt() > before);
});

test('[VMOV12] what a failing task has written on the new node goes back too', async () => {
  const { cluster, home, target } = await threeNodes();
  await cluster.move(target.engine.id);
  let written: string | undefined;
  for (let seconds = 0; !isQuiet(cluster); seconds += 1) {
    assert.ok(seconds < 400);
    await cluster.pass(1);
    if (target.isWriting('data')) written = target.engine.volumes.get('data');
    crashAll(target);
  }
  // Every start checks that it finds the last write.
  await cluster.settle();
  assert.ok(written !== undefined);
  assert.equal(cluster.home(), home);
});

test('[VMOV12] a task that ends with its host has not started, so the move can still go back', async () => {
  for (const afterMs of [0, 500, 1000]) {
    const { cluster, home, target } = await threeNodes();
    await cluster.move(target.engine.id);
    await cluster.until('it runs there', () => target.isWriting('data'));
    await cluster.pass(afterMs / 1000);
    target.engine.rejection = 'no way';
    for (const each of target.engine.running)
      target.engine.crash(each, 'the task ended because its host was restarted or lost power');
    await cluster.until('it has ended', () => isQuiet(cluster));
    assert.equal(cluster.home().engine.id, home.engine.id);
  }
});

test('[VMOV12] one exit, or a failure after an update, does not undo a move', async () => {
  for (const event of ['exit', 'update']) {
    const { cluster, target } = await threeNodes();
    await cluster.move(target.engine.id);
    await cluster.until('it runs there', () => target.isWriting('data'));
    assert.ok(cluster.record().trial);
    if (event === 'exit') crashAll(target);
    else await cluster.deploy('db', { image: 'missing' });
    await cluster.pass(120);
    assert.deepEqual([cluster.home() === target, cluster.record().outcome?.error], [true, '']);
    assert.ok(isQuiet(cluster));
  }
});

test('[VMOV12] a drain tries the next node after a move went back, and gives up on its own node', async () => {
  for (const bad of [[0], [1], [0, 1]]) {
    const { cluster, home } = await threeNodes();
    const others = cluster.others();
    for (const at of bad) others[at]!.engine.rejection = 'no such device';
    await cluster.setNode(home.engine.id, { availability: NodeSpecAvailability.DRAIN });
    await cluster.pass(400);
    const good = others.find(({ engine }) => engine.rejection === '');
    assert.equal(cluster.home(), good ?? home);
    assert.deepEqual(cluster.where(), [(good ?? home).engine.id]);
    if (good !== undefined) continue;
    const { outcome, epoch } = cluster.record();
    assert.match(outcome?.error ?? '', /no such device/);
    // Each of the two nodes is tried once.
    assert.deepEqual([outcome?.gaveUp, epoch], [true, 5]);
  }
});

test('[VMOV12] a volume that cannot go back stays with its newest data', async () => {
  const { cluster, home, target } = await threeNodes();
  target.engine.rejection = 'no such device';
  await cluster.move(target.engine.id);
  await cluster.until('it is committed', () => cluster.home() === target);
  home.kill(false);
  await cluster.until('it has ended', () => isQuiet(cluster));
  assert.equal(cluster.home(), target);
  assert.match(
    cluster.record().outcome?.error ?? '',
    /no such device\. The volume cannot go back: /,
  );
});

test('[VMOV49] a target that lacks what the task needs fails the move before the task stops', async () => {
  const { cluster, home, target } = await threeNodes();
  const [task] = cluster.wanted('db');
  target.failure = ({ work }) => (work?.case === 'pull' ? 'no /etc/db.conf' : undefined);
  await cluster.move(target.engine.id);
  await cluster.settle();
  assert.deepEqual([cluster.home() === home, cluster.wanted('db')[0]?.id], [true, task?.id]);
  assert.match(cluster.record().outcome?.error ?? '', /cannot run the task: no \/etc\/db.conf$/);
});

/** Returns to the newest data that was set aside, which the next task must find. Returns that data. */
async function revertToLast(cluster: MovingCluster): Promise<readonly (string | undefined)[]> {
  const { id, setAside } = cluster.record();
  const { directory, place } = setAside.at(-1) ?? assert.fail();
  const kept = BOTH.map(
    (name) => cluster.runner(place?.nodeId).directories.get(`${name}.skein-${directory}`)?.data,
  );
  for (const [at, name] of BOTH.entries()) cluster.accept(name, (data) => data === kept[at]);
  const request = { id, directory, nodeId: '', dryRun: false };
  await cluster.write((tx) => void revert(tx, cluster.env, request));
  await cluster.settle();
  return kept;
}

test('[VMOV13] a revert undoes a restore for all its volumes, and can be undone in turn', async () => {
  const { cluster } = await threeNodes({ also: 'wal' });
  await restoreFrom(cluster, 'wrong');
  await cluster.settle();
  const starts = watchStarts(cluster);
  const before = await revertToLast(cluster);
  const reasons = BOTH.map((name) => cluster.record(name).setAside.map(({ reason }) => reason));
  assert.deepEqual(reasons, [[SetAsideDataReason.REVERT], [SetAsideDataReason.REVERT]]);
  const after = await revertToLast(cluster);
  assert.deepEqual(starts, [before, after]);
  assert.notDeepEqual(before, after);
});

test('[VMOV13] data on another node is copied to the home, once that node has set it aside', async () => {
  const { cluster, home } = await threeNodes({ also: 'wal' });
  home.kill(false);
  await cluster.pass(60);
  await restoreFrom(cluster, 'old');
  await cluster.settle();
  const present = cluster.home();
  await assert.rejects(revertToLast(cluster), /the data is on node n\d, which is down/);
  home.revive();
  await cluster.until('it is set aside', () =>
    BOTH.every((name) => cluster.record(name).setAside.every(({ pending }) => !pending)),
  );
  const starts = watchStarts(cluster);
  const kept = await revertToLast(cluster);
  assert.deepEqual([starts, cluster.home() === present], [[kept], true]);
});

test('[VMOV6] restores that are under way count when a node is chosen', async () => {
  const { cluster, home } = await threeNodes();
  const constraints = [`node.id==${home.engine.id}`];
  await cluster.deploy('other', { volume: 'wal', constraints });
  await cluster.until('it runs', () => home.isWriting('wal'));
  await cluster.deploy('other', { volume: 'wal' });
  await cluster.pass(60);
  home.kill(true);
  await cluster.pass(60);
  await Promise.all(BOTH.map((name) => restoreFrom(cluster, 'monday', [name])));
  await cluster.until('both are restored', () => BOTH.every((name) => cluster.home(name) !== home));
  assert.notEqual(cluster.home('data').engine.id, cluster.home('wal').engine.id);
});

test('[VOL4] a task whose other volume stays on a dead node advises a reset, which starts it', async () => {
  const { cluster, home } = await threeNodes({ also: 'wal' });
  home.kill(true);
  await cluster.pass(60);
  await restoreFrom(cluster, 'monday', ['data']);
  await cluster.pass(120);
  assert.match(cluster.errorOf(), /unavailable.*skein volume reset wal$/);
  cluster.latest.delete('wal');
  cluster.accept('wal', () => true);
  await cluster.write((tx) => reset(tx, cluster.record('wal').id, cluster.env.nowMs()));
  await cluster.settle();
});
