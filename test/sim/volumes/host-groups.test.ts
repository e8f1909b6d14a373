/** Groups that need one host, under a real leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { apartGroups } from '../../../src/main/status/problems/groups-apart.ts';
import { NodeSpecAvailability } from '../../../src/shared/wire/gen/specs.ts';
import type { Options } from './cluster.ts';
import { MovingCluster } from './moving-cluster.ts';

const GROUP = {
  'com.docker.stack.namespace': 'shop',
  'com.skein.data-group': 'a',
  'com.skein.data-group.one-host': 'true',
};
const NAMES = ['a', 'b', 'c'];

/** @param volumes the volume of each service that has one */
async function open(seed: bigint, volumes: Readonly<Record<string, string>> = {}) {
  const cluster = await MovingCluster.withDb({ replicas: 0 }, seed);
  cluster.onStart = () => undefined;
  const deploy = (name: string, options: Options = {}): Promise<void> => {
    const volume = volumes[name];
    const data = volume === undefined ? { mounts: [] } : { volume };
    return cluster.deploy(name, { ...data, serviceLabels: GROUP, ...options });
  };
  const nodes = (): string[] => NAMES.flatMap((name) => cluster.where(name));
  /** Resolves with the one node on which so many tasks run. */
  const together = async (count: number): Promise<string> => {
    await cluster.pass(300);
    const [node = ''] = nodes();
    assert.deepEqual(
      nodes(),
      Array.from({ length: count }, () => node),
    );
    return node;
  };
  const engineOf = (node: string) => cluster.engines.find(({ id }) => id === node) ?? assert.fail();
  const drain = (node: string) =>
    cluster.setNode(node, { availability: NodeSpecAvailability.DRAIN });
  await Promise.all(NAMES.map((name) => deploy(name)));
  return { cluster, deploy, nodes, together, engineOf, drain };
}

for (const seed of [1n, 2n, 3n]) {
  test(`[HOST1] a group without data stays together, and leaves a node together (seed ${seed})`, async () => {
    const { deploy, together, engineOf, drain } = await open(seed);
    const first = await together(3);
    await deploy('b', { replicas: 3, image: 'v2' });
    assert.equal(await together(5), first);
    for (const container of engineOf(first).running.slice(1)) engineOf(first).crash(container);
    assert.equal(await together(5), first);
    await drain(first);
    const second = await together(5);
    assert.notEqual(second, first);
    const lost = engineOf(second);
    lost.isCutOff = true;
    for (const container of lost.running) lost.crash(container);
    assert.ok(![first, second].includes(await together(5)));
  });

  test(`[HOST3] a group follows its volumes, which move together (seed ${seed})`, async () => {
    const { cluster, together, drain } = await open(seed, { a: 'rows', c: 'files' });
    const first = await together(3);
    const target = first === 'n1' ? 'n2' : 'n1';
    await cluster.move(target, 'files');
    assert.equal(await together(3), target);
    await drain(target);
    await cluster.pass(0.2);
    assert.deepEqual(
      cluster.wanted('b').map(({ nodeId }) => nodeId),
      [target],
    );
    assert.notEqual(await together(3), target);
  });
}

test('[HOST1] a group waits for a lost node that has its data', async () => {
  const { cluster, nodes, together, engineOf } = await open(1n, { c: 'files' });
  const home = engineOf(await together(3));
  home.isCutOff = true;
  for (const container of home.running) home.crash(container);
  await cluster.pass(300);
  assert.deepEqual(nodes(), []);
  assert.match(cluster.errorOf('a'), /^waiting for volume files, which is on node/);
  home.isCutOff = false;
  assert.equal(await together(3), home.id);
});

test("[HOST3] [HOST4] a group follows a member's new constraint, and is a problem if it cannot", async () => {
  const { cluster, deploy, together } = await open(1n);
  const first = await together(3);
  const other = first === 'n1' ? 'n2' : 'n1';
  const constrain = async (wishes: Readonly<Record<string, string>>): Promise<void> => {
    const all = Object.values(wishes).map((id) => `node.id==${id}`);
    const serviceLabels = { ...GROUP, 'com.skein.data-group.constraints': all.join() };
    for (const name of NAMES) {
      const constraints = name in wishes ? [`node.id==${wishes[name]}`] : [];
      await deploy(name, { serviceLabels, constraints });
    }
  };
  await constrain({ b: other });
  assert.equal(await together(3), other);
  assert.deepEqual(cluster.stage.store.view(apartGroups), []);
  await constrain({ a: first, b: other });
  await cluster.pass(300);
  assert.match(
    cluster.stage.store.view(apartGroups)[0]?.reason ?? '',
    new RegExp(`run apart: a on ${first}; b on ${other}`),
  );
});
