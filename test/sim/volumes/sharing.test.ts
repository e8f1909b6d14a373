/** Tasks and services that share data, under a real leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { updatePolicy } from '../../../src/main/workloads/volumes/stored.ts';
import { NodeSpecAvailability, ServiceSpec } from '../../../src/shared/wire/gen/specs.ts';
import { type Mount, MountType } from '../../../src/shared/wire/gen/types.ts';
import { VolumeMode } from '../../../src/shared/wire/gen/volume_records.ts';
import type { Init } from '../../../src/shared/wire/runtime.ts';
import { MovingCluster } from './moving-cluster.ts';

const STACK = { 'com.docker.stack.namespace': 'shop' };
const SHARED = { 'com.skein.data': 'shared' };
const GROUP = { ...SHARED, 'com.skein.data-group': 'a' };
const ROUTED = { 'com.skein.route.0': 'shop.test', 'com.skein.update-defaults': 'routed' };

const volume = (source: string, options: Record<string, string> = {}): Init<Mount> => ({
  type: MountType.VOLUME,
  source,
  target: `/${source}`,
  volumeOptions: { labels: STACK, driverConfig: { options } },
});
const LOCAL = {
  volume: (name: string) => volume(name),
  bind: (name: string) => ({ type: MountType.BIND, source: `/srv/${name}`, target: `/${name}` }),
  'o: bind': (name: string) => volume(name, { type: 'none', o: 'bind', device: `/srv/${name}` }),
};
const nfs = (name: string) => volume(name, { type: 'nfs', o: 'addr=nas', device: `:/${name}` });
const reading = (mount: Init<Mount>): Init<Mount> => ({ ...mount, readonly: true });

type Options = {
  readonly image?: string;
  readonly replicas?: number;
  readonly labels?: Record<string, string>;
  readonly constraints?: string[];
  readonly maxReplicas?: number;
};

async function open() {
  const cluster = await MovingCluster.withDb({ replicas: 0 });
  const checkData = cluster.onStart;
  /** For each start: its service, and those of the containers that already ran. */
  const starts: string[] = [];
  cluster.onStart = (_, { task }) => {
    const running = cluster.engines.flatMap((engine) => engine.running);
    const names = running.map((each) => each.task.serviceAnnotations.name).toSorted();
    starts.push(`${task.serviceAnnotations.name} beside [${names.join()}]`);
  };
  const deploy = async (name: string, mounts: Init<Mount>[], options: Options = {}) => {
    const {
      image = 'v1',
      replicas = 1,
      labels = SHARED,
      constraints = [],
      maxReplicas = 0,
    } = options;
    const value = { image, mounts, stopGracePeriod: { seconds: 120 } };
    const spec = ServiceSpec.create({
      annotations: { name, labels: { ...STACK, ...labels } },
      mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
      task: { runtime: { case: 'container', value }, placement: { constraints, maxReplicas } },
    });
    const { control } = cluster.stage.leader();
    const known = cluster.service(name);
    const request = { serviceId: known?.id ?? '', serviceVersion: known?.meta.version, spec };
    await cluster.during(
      control.ask('operator', known ? 'UpdateService' : 'CreateService', request),
    );
    await cluster.pass(10);
  };
  const stopIn = (seconds: number): void => {
    for (const engine of cluster.engines) engine.stopMs = seconds * 1000;
  };
  const nodesOf = (...names: string[]): string[] => names.flatMap((name) => cluster.where(name));
  const assertTogether = (count: number, names: string[], node = nodesOf(...names)[0]): void =>
    assert.deepEqual(
      nodesOf(...names),
      Array.from({ length: count }, () => node),
    );
  return { cluster, checkData, starts, deploy, stopIn, nodesOf, assertTogether };
}

for (const [kind, mount] of Object.entries({ ...LOCAL, nfs })) {
  const files = [mount('files')];

  test(`[DATA1] ${kind}: a task waits for its predecessor after an update, a removal and a rename`, async () => {
    const { cluster, starts, deploy, stopIn } = await open();
    stopIn(90);
    await deploy('a', files);
    await deploy('a', files, { image: 'v2' });
    assert.match(cluster.errorOf('a'), /^waiting for .*files: task \S+ of a may still be writing/);
    for (const name of ['a', 'b']) {
      await cluster.pass(100);
      assert.equal(cluster.errorOf('a'), '');
      await cluster.remove('a');
      await deploy(name, files);
    }
    await cluster.pass(100);
    assert.deepEqual(starts, ['a beside []', 'a beside []', 'a beside []', 'b beside []']);
  });

  test(`[DATA1] ${kind}: a task does not wait for a service beside it that is updated or removed`, async () => {
    const { cluster, starts, deploy, stopIn } = await open();
    await deploy('web', files);
    await deploy('worker', files);
    for (const image of ['v2', 'v3']) {
      stopIn(90);
      await (image === 'v2' ? deploy('worker', files, { image }) : cluster.remove('worker'));
      await cluster.pass(5);
      stopIn(1);
      starts.length = 0;
      await deploy('web', files, { image });
      assert.deepEqual(starts, ['web beside [worker]']);
      await cluster.pass(100);
    }
  });

  test(`[DATA2] ${kind}: the tasks of a routed service overlap only if it has several replicas`, async () => {
    for (const replicas of [1, 2]) {
      const { starts, deploy } = await open();
      const options = { replicas, labels: { ...SHARED, ...ROUTED } };
      await deploy('a', files, options);
      await deploy('a', files, { ...options, image: 'v2' });
      assert.equal(starts[replicas], replicas === 1 ? 'a beside []' : 'a beside [a,a]');
    }
  });
}

test('[DATA1] a task waits for a predecessor in a parent directory', async () => {
  const { cluster, starts, deploy, stopIn } = await open();
  stopIn(90);
  await deploy('a', [LOCAL.bind('app')]);
  await cluster.remove('a');
  await deploy('b', [LOCAL.bind('app/db')]);
  await cluster.pass(100);
  assert.deepEqual(starts, ['a beside []', 'b beside []']);
});

test('[VOL9] a writer of remote data does not wait for a dead node', async () => {
  const { cluster, deploy } = await open();
  await deploy('a', [nfs('files')]);
  const [old] = cluster.runsOn('a');
  assert.ok(old);
  old.isCutOff = true;
  await cluster.until('another node runs it', () =>
    cluster.runsOn('a').some((each) => each !== old),
  );
});

test('[DATA2] [DATA3] replicas with a per-node volume spread, and do not overlap', async () => {
  const { cluster, starts, deploy, nodesOf } = await open();
  await cluster.write((tx) =>
    updatePolicy(tx, 'files', { mode: VolumeMode.PER_NODE }, cluster.env.newId),
  );
  const options = { replicas: 3, labels: { ...SHARED, ...ROUTED } };
  await deploy('a', [volume('files')], options);
  assert.deepEqual(nodesOf('a'), ['n1', 'n2', 'n3']);
  await deploy('a', [volume('files')], { ...options, image: 'v2' });
  assert.equal(starts[3], 'a beside [a,a]');
});

for (const [kind, mount] of Object.entries(LOCAL)) {
  const [files, rows] = [mount('files'), mount('rows')];

  test(`[DATA3] ${kind}: replicas stay together from the start and after scaling`, async () => {
    for (const counts of [
      [3, 1, 0, 2],
      [1, 3],
    ]) {
      const { deploy, nodesOf, assertTogether } = await open();
      let home: string | undefined;
      for (const replicas of counts) {
        await deploy('a', [files], { replicas });
        assertTogether(replicas, ['a'], (home ??= nodesOf('a')[0]));
      }
    }
  });

  test(`[DATA3] ${kind}: a new replica limit separates the replicas, and its removal joins them`, async () => {
    const { cluster, deploy, nodesOf, assertTogether } = await open();
    await deploy('a', [files], { replicas: 3 });
    const [home] = nodesOf('a');
    await deploy('a', [files], { replicas: 3, maxReplicas: 1 });
    await cluster.pass(60);
    assert.deepEqual(nodesOf('a'), ['n1', 'n2', 'n3']);
    await deploy('a', [files], { replicas: 3 });
    await cluster.pass(60);
    assertTogether(3, ['a'], home);
  });

  test(`[DATA3] ${kind}: replicas spread without the label, with a limit, or if nobody writes`, async () => {
    const { deploy, nodesOf } = await open();
    await deploy('a', [files], { replicas: 3, labels: {} });
    await deploy('b', [rows], { replicas: 3, maxReplicas: 1 });
    await deploy('c', [reading(mount('fixed'))], { replicas: 3 });
    await deploy('a', [files], { replicas: 3 });
    for (const name of ['a', 'b', 'c']) assert.deepEqual(nodesOf(name), ['n1', 'n2', 'n3']);
  });

  test(`[DATA4] ${kind}: a group is placed as one, in any order, on a node that suits all`, async () => {
    const mounts = { a: [rows], b: [volume('other')], c: [rows, volume('other')].map(reading) };
    for (const order of [
      ['a', 'b', 'c'],
      ['c', 'b', 'a'],
    ] as const) {
      for (const node of [undefined, 'n2']) {
        const { deploy, assertTogether } = await open();
        const labels = {
          ...GROUP,
          ...(node && { 'com.skein.data-group.constraints': `node.id==${node}` }),
        };
        for (const name of order) await deploy(name, mounts[name], { labels, replicas: 2 });
        assertTogether(6, [...order], node);
      }
    }
  });
}

test('[DATA8] constraints that no node meets together give each service its own data', async () => {
  const { deploy, nodesOf } = await open();
  const labels = { ...GROUP, 'com.skein.data-group.constraints': 'node.id==n1,node.id==n2' };
  await deploy('a', [volume('files')], { labels, constraints: ['node.id==n1'] });
  await deploy('b', [volume('files')], { labels, constraints: ['node.id==n2'] });
  assert.deepEqual(nodesOf('a', 'b'), ['n1', 'n2']);
});

test('[DATA8] a reader of a parent directory goes to data below it, although its group is apart', async () => {
  const { deploy, nodesOf } = await open();
  const labels = { ...GROUP, 'com.skein.data-group.constraints': 'node.id==n2,node.id==n3' };
  await deploy('a', [LOCAL.bind('app/a')], { labels, constraints: ['node.id==n2'] });
  await deploy('b', [LOCAL.bind('app/b')], { labels, constraints: ['node.id==n3'] });
  await deploy('c', [reading(LOCAL.bind('app'))], { labels });
  assert.deepEqual(nodesOf('c'), ['n2']);
});

for (const pinned of [undefined, 'rows', 'files']) {
  test(`[DATA5] volumes that a new service connects come together, with ${pinned ?? 'none'} pinned`, async () => {
    const { cluster, checkData, deploy, nodesOf, assertTogether } = await open();
    cluster.onStart = checkData;
    if (pinned)
      await cluster.write((tx) =>
        updatePolicy(tx, pinned, { mode: VolumeMode.PINNED }, cluster.env.newId),
      );
    await deploy('a', [volume('rows')]);
    await deploy('b', [volume('files')], { replicas: 2 });
    assert.equal(new Set(nodesOf('a', 'b')).size, 2);
    const home = pinned && cluster.record(pinned).home?.nodeId;
    await deploy('c', [volume('rows'), volume('files')].map(reading), { labels: GROUP });
    await cluster.pass(120);
    assertTogether(4, ['a', 'b', 'c'], home);
    assert.equal(cluster.record('rows').epoch + cluster.record('files').epoch, 3);
  });
}

test('[DATA5] a volume moves to a directory that a new service connects it with', async () => {
  const { cluster, deploy, nodesOf, assertTogether } = await open();
  await deploy('a', [LOCAL.bind('rows')]);
  await deploy('b', [volume('files')]);
  const [home, other] = nodesOf('a', 'b');
  assert.notEqual(home, other);
  await deploy('c', [LOCAL.bind('rows'), volume('files')].map(reading), { labels: GROUP });
  await cluster.pass(120);
  assertTogether(3, ['a', 'b', 'c'], home);
});

test("[DATA5] a group moves for a new member's constraint and for a drain, and fails over as one", async () => {
  const { cluster, checkData, deploy, nodesOf, assertTogether } = await open();
  cluster.onStart = checkData;
  const both = [volume('data'), volume('files')];
  await deploy('a', [volume('data')], { replicas: 3 });
  const moves = async (cause: (home: string) => Promise<unknown>): Promise<void> => {
    const [home = ''] = nodesOf('a');
    await cause(home);
    await cluster.pass(120);
    assertTogether(4, ['a', 'b']);
    assert.notEqual(nodesOf('a')[0], home);
  };
  await moves((home) => deploy('b', both, { labels: GROUP, constraints: [`node.id!=${home}`] }));
  await deploy('b', both, { labels: GROUP });
  await moves((home) => cluster.setNode(home, { availability: NodeSpecAvailability.DRAIN }));
  for (const name of ['data', 'files']) await cluster.setCopies(1, name);
  await cluster.pass(60);
  await moves(async () => {
    const { engine } = cluster.home();
    engine.isCutOff = true;
    for (const container of engine.running) engine.crash(container);
    await cluster.pass(60);
    await cluster.failOver();
  });
});
