/** Placement of tasks on overlay networks, with the real thread. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Node, type Task } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { PlacementCluster } from './testing/cluster.ts';

const KEY = { type: 'WireGuardKey', name: Buffer.alloc(32, 1).toString('base64') };
const WORKER = [
  { type: 'Runtime', name: 'docker' },
  { type: 'Tunnel', name: 'vxlan' },
  { type: 'Mesh', name: '7947' },
];

/**
 * Makes a node whose kind is its name's first letter: `e` for a Docker Engine, `w` for a worker
 * with WireGuard, `p` for one without.
 */
function nodeOf(hostname: string, letter = hostname[0]) {
  const plugins = letter === 'e' ? [] : [...WORKER, ...(letter === 'w' ? [KEY] : [])];
  const status = { state: NodeStatusState.READY, addr: '192.0.2.1' };
  return { status, description: { hostname, engine: { plugins } } };
}

async function clusterOf(...names: readonly string[]): Promise<PlacementCluster> {
  const cluster = new PlacementCluster();
  for (const name of names) await cluster.node(name, nodeOf(name));
  return cluster;
}

type Options = {
  readonly count?: number;
  readonly at?: string;
  readonly labels?: Record<string, string>;
  readonly init?: Init<Task>;
};

/** A service on one network; `secret` is encrypted. Resolves with its tasks. */
async function deploy(
  cluster: PlacementCluster,
  name: string,
  { count = 1, at, labels = {}, init = {} }: Options = {},
): Promise<string[]> {
  const driverConfig = { options: name === 'secret' ? { encrypted: '' } : {} };
  const network = {
    id: name,
    spec: { annotations: { name }, driverConfig, ingress: name === 'ingress' },
  };
  const constraints = at === undefined ? [] : [`node.hostname==${at}`];
  const service = await cluster.service({
    annotations: { labels },
    task: { placement: { constraints } },
  });
  return cluster.tasks(service, count, { networks: [{ network }], ...init });
}

async function placed(
  cluster: PlacementCluster,
  name: string,
  options?: Options,
): Promise<string[]> {
  const ids = await deploy(cluster, name, options);
  await cluster.assigned(ids);
  return ids;
}

const description = (
  cluster: PlacementCluster,
  [id = '']: readonly string[],
  text: string,
): Promise<void> => cluster.until((view) => view.tasks.get(id)?.err.includes(text) === true);

const runningOn = (nodeId: string): Options => ({
  init: { nodeId, status: { state: TaskState.RUNNING } },
});

test('[PL77] tasks that are placed together end up either all on Docker Engines or all on Skein nodes', async () => {
  await using cluster = await clusterOf('e1', 'w1', 'e2', 'p2');
  const ids = [
    ...(await deploy(cluster, 'back', { count: 5 })),
    ...(await deploy(cluster, 'back', { count: 3 })),
  ];
  const ingress = await deploy(cluster, 'ingress', { count: 4 });
  await cluster.lead();
  await cluster.assigned([...ids, ...ingress]);
  const nodes = Object.keys(cluster.spread(ids)).toSorted().join();
  assert.ok(['e1,e2', 'p2,w1'].includes(nodes), nodes);
  assert.equal(Object.keys(cluster.spread(ingress)).length, 4);
  assert.deepEqual(cluster.errors, []);
});

test("[PL77] a network's tasks cannot change between Docker Engines and Skein nodes until its last task has stopped", async () => {
  await using cluster = await clusterOf('e1', 'w1');
  await cluster.lead();
  const first = await placed(cluster, 'back', { at: 'e1' });
  const chosen = await deploy(cluster, 'back', { at: 'w1' });
  const given = await deploy(cluster, 'back', { init: { nodeId: 'w1' } });
  const reason = 'network back is on Docker Engines, which rules out 1 node';
  await description(cluster, chosen, reason);
  await cluster.sent(given[0] ?? '', reason);
  await cluster.patch(first, { desiredState: TaskState.SHUTDOWN });
  const replacement = await placed(cluster, 'back');
  assert.deepEqual(cluster.spread([...replacement, ...chosen]), { e1: 1, '': 1 });
  await cluster.patch([...first, ...replacement], { state: TaskState.SHUTDOWN });
  await cluster.assigned([...chosen, ...given]);
  await description(cluster, await deploy(cluster, 'back', { at: 'e1' }), 'is on Skein workers');
});

test('[PL77] the tasks of a lost node do not tie their network to that kind of node', async () => {
  await using cluster = await clusterOf('e1', 'w1');
  await cluster.lead();
  const lost = await placed(cluster, 'back', { at: 'e1' });
  await cluster.patch(lost, { desiredState: TaskState.SHUTDOWN });
  await cluster.changeNode('e1', (node) => ({
    ...node,
    status: { ...node.status, state: NodeStatusState.DOWN },
  }));
  assert.deepEqual(cluster.spread(await placed(cluster, 'back')), { w1: 1 });
});

test('[PL78] a network that already spans Docker Engines and Skein nodes may use both, even while one kind has no task', async () => {
  await using cluster = await clusterOf('e1', 'w1');
  const db = await deploy(cluster, 'back', runningOn('e1'));
  await deploy(cluster, 'back', runningOn('w1'));
  await cluster.lead();
  await placed(cluster, 'other');
  await cluster.patch(db, { state: TaskState.FAILED });
  assert.deepEqual(cluster.spread(await placed(cluster, 'back', { at: 'e1' })), { e1: 1 });
});

test('[PL78] a service with com.skein.runtime may use Docker Engines and Skein nodes, but never skips encryption', async () => {
  await using cluster = await clusterOf('e1', 'w1', 'p1');
  await cluster.lead();
  const labels = { 'com.skein.runtime': 'docker' };
  await placed(cluster, 'secret', { at: 'w1' });
  assert.deepEqual(cluster.spread(await placed(cluster, 'secret', { at: 'e1', labels })), {
    e1: 1,
  });
  await description(
    cluster,
    await deploy(cluster, 'secret', { at: 'p1', labels }),
    'needs WireGuard',
  );
});

test('[PL79] tasks on an encrypted network avoid a worker for as long as it lacks WireGuard', async () => {
  await using cluster = await clusterOf('p1', 'w1', 'w2');
  await cluster.lead();
  assert.deepEqual(cluster.spread(await placed(cluster, 'secret', { count: 6 })), { w1: 3, w2: 3 });
  const waiting = await deploy(cluster, 'secret', { at: 'p1' });
  await description(
    cluster,
    waiting,
    'encrypted network secret needs WireGuard on each of its hosts, which rules out 1 node',
  );
  await cluster.changeNode('p1', (node) => ({
    ...node,
    description: Node.create(nodeOf('p1', 'w')).description,
  }));
  await cluster.assigned(waiting);
});

test('[PL79] without WireGuard an encrypted network stays on one host', async () => {
  await using cluster = await clusterOf('p1', 'p2');
  await cluster.lead();
  const ids = await placed(cluster, 'secret', { count: 4 });
  const [home = '', ...others] = Object.keys(cluster.spread(ids));
  assert.deepEqual(others, []);
  await cluster.node('w1', nodeOf('w1'));
  await cluster.changeNode(home, (node) => ({
    ...node,
    spec: { ...node.spec, availability: NodeSpecAvailability.PAUSE },
  }));
  await description(
    cluster,
    await deploy(cluster, 'secret'),
    `cannot leave node ${home} without WireGuard there, which rules out 2 nodes`,
  );
});
