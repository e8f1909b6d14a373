/** The volumes under a stack's `copies` block, with a real leader. `db` writes to `data`, and `web` to `files`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { beginRestore } from '../../../src/main/workloads/volumes/moves/begin.ts';
import { planFailover } from '../../../src/main/workloads/volumes/moves/failover.ts';
import { undoneJobsOf } from '../../../src/main/workloads/volumes/restored-data.ts';
import { updatePolicy, volumeRecords } from '../../../src/main/workloads/volumes/stored.ts';
import { newestCopyOf, NOT_ENOUGH_SPACE } from '../../../src/shared/model/data/volume-moves.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import { NodeDescription } from '../../../src/shared/wire/gen/types.ts';
import {
  StackCoverage,
  VolumeMode,
  VolumeSettings,
  VolumeSnapshot,
} from '../../../src/shared/wire/gen/volume_records.ts';
import { FailOverVolumeRequest } from '../../../src/shared/wire/gen/volumes.ts';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';
import { hostDate } from '../../../src/shared/model/host-time.ts';

const LABELS = { 'com.docker.stack.namespace': 'shop', 'com.skein.data': 'shared' };
const GIB = 2 ** 30;

async function open() {
  const cluster = await MovingCluster.withDb({ replicas: 0, serviceLabels: LABELS }, 1n, 4);
  const copyOf = (name: string): string => {
    const { place, capturedAt } =
      newestCopyOf(cluster.record(name)) ?? assert.fail(`${name} has no copy`);
    assert.ok(
      cluster.stage.nowMs() - hostDate(capturedAt).getTime() < 60_000,
      `the copy of ${name} is old`,
    );
    return `${place?.nodeId} ${hostDate(capturedAt).getTime()}`;
  };
  return {
    cluster,
    copyOf,
    hosts: () => new Set([...cluster.where('db'), ...cluster.where('web')]).size,
    taskIds: () => ['db', 'web'].flatMap((name) => cluster.wanted(name).map(({ id }) => id)),
    protect: async (ownCopies: string[] = []) => {
      const settings = VolumeSettings.create({ copies: { count: 1, every: { seconds: 20 } } });
      const coverage = StackCoverage.create({ ownCopies });
      await cluster.write((tx) =>
        updatePolicy(tx, 'stack:shop', { settings, coverage }, cluster.env.newId),
      );
    },
    deploy: async (db: Options = {}, web: Options = {}) => {
      await Promise.all([
        cluster.deploy('db', { serviceLabels: LABELS, ...db }),
        cluster.deploy('web', { serviceLabels: LABELS, volume: 'files', replicas: 2, ...web }),
      ]);
      await cluster.pass(60);
    },
    together: async () => {
      await cluster.pass(120);
      const { id } = cluster.home().engine;
      assert.deepEqual([...cluster.where('db'), ...cluster.where('web')], [id, id, id]);
      assert.equal(copyOf('files'), copyOf('data'));
      for (const name of ['data', 'files']) assert.equal(cluster.record(name).standbys.length, 1);
      return id;
    },
    setMemory: (gibOf: (nodeId: string) => number) =>
      cluster.write((tx) => {
        for (const node of Array.from(tx.nodes.all())) {
          const resources = { memoryBytes: gibOf(node.id) * GIB };
          tx.nodes.update({
            ...node,
            description: NodeDescription.create({ ...node.description, resources }),
          });
        }
      }),
  };
}

test("[DATA7] [VMOV14] the volumes under a stack's copies start on one node, and stay together through a move, a drain and a failover", async () => {
  const { cluster, protect, deploy, together } = await open();
  await protect();
  await deploy();
  const first = await together();
  await cluster.move();
  const second = await together();
  assert.notEqual(second, first);
  await cluster.setNode(second, { availability: NodeSpecAvailability.DRAIN });
  const third = await together();
  assert.notEqual(third, second);
  cluster.home().kill(true);
  await cluster.pass(60);
  await cluster.failOver();
  assert.notEqual(await together(), third);
});

test('[VMOV54] a group without room names its largest volume, and the setting that separates it', async () => {
  const { cluster, protect, deploy, together } = await open();
  await protect();
  await deploy();
  await together();
  const standby = cluster.runner(cluster.record().standbys[0]?.place?.nodeId);
  standby.failure = ({ work }) => (work?.case === 'receive' ? NOT_ENOUGH_SPACE : undefined);
  await cluster.until('a copy fails', () => cluster.record().copyFailure !== undefined);
  await cluster.write((tx) => {
    const { id, ...record } = cluster.record('files');
    const standbys = record.standbys.map((each) => ({ ...each, bytes: GIB }));
    volumeRecords.update(tx, id, { ...record, standbys });
  });
  await cluster.pass(60);
  for (const name of ['data', 'files']) {
    assert.match(
      cluster.record(name).copyFailure?.error ?? '',
      /Volumes data, files are copied together, and the largest is files \(1GiB\).* give files its own "x-skein: \{ copies: \.\.\. \}"$/,
    );
  }
});

test("[VMOV14] a restore brings a stack's volumes to one node after the loss of their node", async () => {
  const { cluster, protect, deploy, together } = await open();
  await protect();
  await deploy();
  cluster.home().kill(true);
  await cluster.pass(60);
  const snapshot = VolumeSnapshot.create({ id: 'backup' });
  const restores = ['data', 'files'].map((name) => {
    cluster.accept(name, (data) => data === snapshot.id);
    return { recordId: cluster.record(name).id, snapshot, dataAt: undefined, nodeId: '' };
  });
  await cluster.write((tx) => void beginRestore(tx, cluster.env, ...restores));
  await together();
});

test('[VMOV14] volumes that are apart stay where they are and get copies, until a move joins them', async () => {
  const { cluster, protect, deploy, together, hosts, taskIds, copyOf } = await open();
  await deploy();
  const before = taskIds();
  await protect();
  await cluster.pass(120);
  assert.deepEqual([hosts(), taskIds()], [2, before]);
  for (const name of ['data', 'files']) copyOf(name);
  await cluster.move(cluster.home().engine.id, 'files');
  await together();
  assert.equal(taskIds()[0], before[0]);
});

test('[VMOV14] volumes of one node with different standbys get one, without a restart', async () => {
  const { cluster, protect, deploy, together, taskIds, copyOf } = await open();
  await deploy({ constraints: ['node.id==n1'] }, { constraints: ['node.id==n1'] });
  await protect();
  await deploy(
    { constraints: ['node.id!=n2', 'node.id!=n3'] },
    {
      constraints: cluster.engines.flatMap(({ id }) =>
        ['n1', 'n2'].includes(id) ? [] : `node.id!=${id}`,
      ),
    },
  );
  assert.match(copyOf('files'), /^n2/);
  assert.doesNotMatch(copyOf('data'), /^n2/);
  const before = taskIds();
  await deploy();
  await together();
  assert.deepEqual(taskIds(), before);
});

test('[DATA7] the first service goes where the later ones may run', async () => {
  const { cluster, protect, deploy, together } = await open();
  await protect();
  const constraints = cluster.engines.slice(0, 2).map(({ id }) => `node.id!=${id}`);
  const db = {
    serviceLabels: { ...LABELS, 'com.skein.data-group.constraints': constraints.join(',') },
  };
  await cluster.deploy('db', db);
  await cluster.pass(10);
  await deploy(db, { constraints });
  await together();
});

test("[DATA7] constraints, reservations and a volume's own copies win", async () => {
  const cases: [Options, Options, string[]][] = [
    [{ constraints: ['node.id==n1'] }, { constraints: ['node.id!=n1'] }, []],
    [{ memoryBytes: 2 * GIB }, { memoryBytes: 2 * GIB }, []],
    [{}, {}, ['data']],
  ];
  for (const [db, web, ownCopies] of cases) {
    const { cluster, protect, deploy, hosts, copyOf, setMemory } = await open();
    await setMemory(() => 5);
    await protect(ownCopies);
    await deploy(db, web);
    assert.deepEqual([hosts(), cluster.where('db').length, cluster.where('web').length], [2, 1, 2]);
    copyOf('files');
  }
});

test('[VMOV14] volumes whose services fit no other node together are copied and drained separately', async () => {
  const { cluster, protect, deploy, hosts, copyOf, setMemory } = await open();
  await setMemory((id) => (id === 'n1' ? 8 : 0));
  await protect();
  await deploy({ memoryBytes: 2 * GIB }, { memoryBytes: 2 * GIB });
  await setMemory((id) => (id === 'n1' ? 8 : 5));
  await cluster.pass(60);
  assert.equal(hosts(), 1);
  for (const name of ['data', 'files']) copyOf(name);
  await cluster.setNode('n1', { availability: NodeSpecAvailability.DRAIN });
  await cluster.pass(120);
  assert.equal(hosts(), 2);
  assert.ok(![...cluster.where('db'), ...cluster.where('web')].includes('n1'));
});

test('[VMOV14] a volume that is pinned, or may not use the target, does not hold the others back', async () => {
  for (const isPinned of [true, false]) {
    const { cluster, protect, deploy, together } = await open();
    await protect();
    if (isPinned)
      await cluster.write((tx) =>
        updatePolicy(tx, 'files', { mode: VolumeMode.PINNED }, cluster.env.newId),
      );
    await deploy({ constraints: ['node.id==n1'] }, { constraints: ['node.id==n1'] });
    await deploy({}, { constraints: isPinned ? [] : ['node.id!=n2'] });
    if (!isPinned) await together();
    await cluster.until('a copy runs', () => cluster.record().copyRun !== undefined);
    const runId = cluster.record().copyRun?.id;
    await cluster.move('n2');
    assert.notEqual(cluster.record('files').copyRun?.id, runId);
    await cluster.settle();
    assert.deepEqual([cluster.where('db'), cluster.where('web')], [['n2'], ['n1', 'n1']]);
  }
});

test('[DATA25] the first service goes where the later ones have room', async () => {
  for (const large of ['n1', 'n2', 'n3', 'n4']) {
    const { cluster, setMemory } = await open();
    await setMemory((id) => (id === large ? 8 : 3));
    const serviceLabels = {
      ...LABELS,
      'com.skein.data-group': 'db',
      'com.skein.data-group.reservations': `0,${4 * GIB}`,
    };
    for (const name of ['db', 'web']) {
      await cluster.deploy(name, { serviceLabels, memoryBytes: 2 * GIB });
      await cluster.pass(10);
      assert.deepEqual(cluster.where(name), [large]);
    }
  }
});

test('[DATA25] a service does not wait for room that only its group would need', async () => {
  const { cluster, setMemory } = await open();
  await setMemory(() => 3);
  const serviceLabels = { ...LABELS, 'com.skein.data-group.reservations': `0,${4 * GIB}` };
  await cluster.deploy('db', { serviceLabels, memoryBytes: 2 * GIB });
  await cluster.pass(10);
  assert.equal(cluster.where().length, 1);
});

test('[BAK91] a failover to a copy from before a migration says so, and that job counts as undone', async () => {
  for (const isCopied of [true, false]) {
    const { cluster, protect, deploy, together } = await open();
    await protect();
    await deploy();
    await together();
    // The leader's times stay ahead of the nodes' afterwards (VMOV120).
    cluster.stage.setClock(8 * 3_600_000);
    await cluster.pass(2);
    cluster.stage.setClock(0);
    const away = [`node.id!=${cluster.home().engine.id}`];
    const migrate = { ...LABELS, 'com.skein.depends-on.db': 'started' };
    await cluster.deploy('migrate', {
      serviceLabels: migrate,
      mounts: [],
      isJob: true,
      constraints: away,
    });
    const app = { ...LABELS, 'com.skein.depends-on.migrate': 'completed' };
    await cluster.deploy('app', { serviceLabels: app, mounts: [] });
    await cluster.pass(10);
    if (!isCopied) cluster.home().kill(true);
    await cluster.pass(1);
    for (const engine of cluster.runsOn('migrate'))
      for (const run of engine.running.filter(
        ({ task }) => task.serviceAnnotations.name === 'migrate',
      ))
        engine.complete(run);
    await cluster.pass(60);
    if (isCopied) cluster.home().kill(true);
    await cluster.pass(60);
    const { store } = cluster.stage;
    const request = FailOverVolumeRequest.create({ id: cluster.record().id });
    const expected = isCopied ? [] : ['migrate'];
    assert.deepEqual(
      store.view((view) => planFailover(view, request)).summary.lostMigrations,
      expected,
    );
    await cluster.failOver();
    await cluster.settle();
    const undone = store.view((view) => undoneJobsOf(view, 'shop'));
    assert.deepEqual(
      undone.map(({ name }) => name),
      expected,
    );
  }
});
