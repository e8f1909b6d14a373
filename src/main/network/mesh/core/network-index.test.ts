/** What nodes receive about the tasks of other hosts, over a store in memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../../test/support/fast-check.ts';
import { withEngineOutage } from '../../../../shared/model/nodes/engine-outage.ts';
import { MachineTable } from '../../../../shared/model/networks/machine-table.ts';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { Network, NetworkAttachment, Node, Task } from '../../../../shared/wire/gen/objects.ts';
import { NetworkChanges } from '../../../../shared/wire/gen/routes.ts';
import { Annotations, NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { realEnv } from '../../../env.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import type { Store, Transaction } from '../../../cluster/store/transaction.ts';
import { NetworkFollower, networkIndexOf } from '../testing/networks.ts';

const NETWORKS = ['a', 'b', 'sealed'] as const;
/** Two workers share the first machine; the last can carry nothing. */
const HOSTS: Readonly<Record<string, string>> = { n1: 'x', n2: 'x', n3: 'y', n4: 'z', n5: '' };
const NODE_IDS = Object.keys(HOSTS);

function nodeOf(id: string, key = ''): Node {
  const addr = `10.9.0.${NODE_IDS.indexOf(id)}`;
  const tunnel = HOSTS[id] === '' ? [] : [{ type: FACTS.tunnel, name: 'vxlan' }];
  const plugins = [
    { type: 'Mesh', name: '7947' },
    { type: FACTS.host, name: HOSTS[id] || 'other' },
    ...tunnel,
    ...(key === '' ? [] : [{ type: FACTS.wireGuardKey, name: key }]),
  ];
  return Node.create({
    id,
    status: { state: NodeStatusState.READY, addr },
    description: { engine: { plugins } },
  });
}

const networkOf = (id: string): Network =>
  Network.create({
    id,
    spec: { driverConfig: { options: id === 'sealed' ? { encrypted: '' } : {} } },
  });

function taskOn(number: number, nodeId: string, networks: readonly string[]): Task {
  const attachment = (id: string, at: number): NetworkAttachment =>
    NetworkAttachment.create({ network: networkOf(id), addresses: [`10.0.${at}.${number}/24`] });
  return {
    ...Task.create({ id: `t${number}`, nodeId, status: { state: TaskState.ASSIGNED } }),
    desiredState: TaskState.RUNNING,
    serviceAnnotations: Annotations.create({ name: 'web' }),
    networks: networks.map(attachment),
  };
}

const isOn = (task: Task, id: string): boolean =>
  task.networks.some(({ network }) => network?.id === id);

const reported = ({ id, status }: Task): string => `${id} ${status.state === TaskState.RUNNING}`;

/** By network that the node's machine is on: the tasks of other machines, as the store has them. */
function expected(store: Store, nodeId: string): Record<string, string[]> {
  const carriers = NODE_IDS.filter((id) => HOSTS[id] !== '');
  const rows = store.view((view) =>
    carriers.flatMap((id) => view.tasks.byNode(id).map((row) => row.toTask())),
  );
  const there = rows.filter(({ status }) => status.state <= TaskState.RUNNING);
  const [here, away] = [true, false].map((isHere) =>
    there.filter((task) => (HOSTS[task.nodeId] === HOSTS[nodeId]) === isHere),
  );
  const shared = ['a', 'b'].filter((id) => here?.some((task) => isOn(task, id)));
  return Object.fromEntries(
    shared.map((id) => [
      id,
      away
        ?.filter((task) => isOn(task, id))
        .map(reported)
        .toSorted() ?? [],
    ]),
  );
}

const received = (table: MachineTable, networks: readonly string[]): Record<string, string[]> =>
  Object.fromEntries(
    networks.map((id) => [
      id,
      table
        .machines(id)
        .flatMap(({ tasks }) => tasks.map((task) => `${task.id} ${task.healthy}`))
        .toSorted(),
    ]),
  );

const NODE = fc.constantFrom(...NODE_IDS);
const some = <T extends string>(...of: readonly T[]): fc.Arbitrary<T> => fc.constantFrom(...of);

const step = fc.oneof(
  fc.record({
    do: some('start'),
    node: NODE,
    networks: fc.subarray([...NETWORKS], { minLength: 1 }),
  }),
  fc.record({ do: some('end'), how: some('run', 'fail', 'remove'), task: fc.nat({ max: 9 }) }),
  fc.record({ do: some('come or go'), node: NODE }),
  fc.record({ do: some('hear'), node: NODE }),
);
type Step = typeof step extends fc.Arbitrary<infer T> ? T : never;

function play(tx: Transaction, one: Exclude<Step, { do: 'hear' }>, number: number): void {
  switch (one.do) {
    case 'start':
      tx.tasks.create(taskOn(number, one.node, one.networks));
      break;
    case 'end': {
      const id = `t${one.task}`;
      if (tx.tasks.get(id) === undefined) break;
      const state = one.how === 'run' ? TaskState.RUNNING : TaskState.FAILED;
      if (one.how === 'remove') tx.tasks.remove(id);
      else tx.tasks.patch(id, { state });
      break;
    }
    case 'come or go':
      if (tx.nodes.get(one.node) === undefined) tx.nodes.create(nodeOf(one.node));
      else tx.nodes.remove(one.node);
      break;
  }
}

test('each node knows the tasks of other machines on its own networks, whenever it hears', async () => {
  const property = fc.property(fc.array(step, { maxLength: 40 }), async (steps) => {
    const { store } = openMemoryStore(realEnv);
    await store.update((tx) => {
      for (const id of NODE_IDS) tx.nodes.create(nodeOf(id));
    });
    const index = networkIndexOf(store);
    const followers = new Map(NODE_IDS.map((id) => [id, new NetworkFollower(index, id)]));
    for (const [number, one] of steps.entries()) {
      if (one.do === 'hear') followers.get(one.node)?.receive();
      else await store.update((tx) => play(tx, one, number));
    }
    await store.update((tx) => {
      for (const id of NODE_IDS) if (tx.nodes.get(id) === undefined) tx.nodes.create(nodeOf(id));
    });
    for (const [id, follower] of followers) {
      follower.receive();
      const wanted = expected(store, id);
      assert.deepEqual(received(follower.table, Object.keys(wanted)), wanted, id);
      const fresh = new MachineTable();
      fresh.merge(NetworkChanges.decode(follower.table.complete()));
      assert.deepEqual(received(fresh, NETWORKS), received(follower.table, NETWORKS));
    }
  });
  // The network is empty for a moment, between two updates of a node that returns to it.
  const emptied: Step[] = [
    { do: 'start', node: 'n1', networks: ['a'] },
    { do: 'start', node: 'n4', networks: ['a'] },
    { do: 'hear', node: 'n1' },
    { do: 'come or go', node: 'n1' },
    { do: 'end', how: 'remove', task: 1 },
  ];
  await fc.assert(property, { numRuns: 100, examples: [[emptied]] });
});

test('[LIVE9] a task that is kept on a node that timed out is not healthy until the node is back', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    for (const id of ['n1', 'n3']) tx.nodes.create(nodeOf(id));
    tx.tasks.create(taskOn(1, 'n1', ['a']));
    tx.tasks.create(taskOn(3, 'n3', ['a']));
  });
  await store.update((tx) => tx.tasks.patch('t3', { state: TaskState.RUNNING }));
  const index = networkIndexOf(store);
  const { DOWN, READY } = NodeStatusState;
  for (const [state, message, isHealthy] of [
    [DOWN, NODE_MESSAGE.heldWithMost, true],
    [DOWN, NODE_MESSAGE.lost, false],
    [READY, '', true],
    [DOWN, 'Docker Engine is down: no response', false],
  ] as const) {
    await store.update((tx) => {
      const node = tx.nodes.get('n3') ?? assert.fail();
      tx.nodes.update({ ...node, status: { ...node.status, state, message } });
    });
    const { machines } = new NetworkFollower(index, 'n1').receive() ?? assert.fail();
    assert.deepEqual(
      machines.flatMap(({ tasks }) =>
        tasks.map(({ healthy, lastResort }) => [healthy, lastResort]),
      ),
      [[isHealthy, !isHealthy]],
    );
  }
});

const keyOf = (byte: number): string => Buffer.alloc(32, byte).toString('base64');

/** Nodes with these keys, each with one task on the encrypted network. */
async function encryptedCluster(keys: Readonly<Record<string, string>>) {
  const { store } = openMemoryStore(realEnv);
  const index = networkIndexOf(store);
  await store.update((tx) => {
    for (const [id, key] of Object.entries(keys)) {
      tx.nodes.create(nodeOf(id, key));
      tx.tasks.create(taskOn(Number(id.slice(1)), id, ['sealed', 'a']));
    }
  });
  const followers = new Map(Object.keys(keys).map((id) => [id, new NetworkFollower(index, id)]));
  const seenBy = (id: string): { own: string | undefined; peers: string[] } => {
    const follower = followers.get(id) ?? assert.fail(id);
    follower.receive();
    const peers = follower.table.peers().map(({ address, publicKey }) => `${address} ${publicKey}`);
    return { own: follower.table.own?.publicKey, peers: peers.toSorted() };
  };
  const change = (id: string, patch: Partial<Node>): Promise<unknown> =>
    store.update((tx) => tx.nodes.update({ ...(tx.nodes.get(id) ?? assert.fail(id)), ...patch }));
  return { store, seenBy, change, followers };
}

test('hosts on an encrypted network get each other’s keys, through renewal and removal', async () => {
  const { store, seenBy, change } = await encryptedCluster({ n1: keyOf(1), n3: keyOf(3) });
  assert.deepEqual(seenBy('n1'), { own: keyOf(1), peers: [`10.9.0.2 ${keyOf(3)}`] });
  assert.deepEqual(seenBy('n3'), { own: keyOf(3), peers: [`10.9.0.0 ${keyOf(1)}`] });
  await change('n3', { description: nodeOf('n3', keyOf(4)).description });
  assert.deepEqual(seenBy('n1').peers, [`10.9.0.2 ${keyOf(4)}`]);
  assert.equal(seenBy('n3').own, keyOf(4));
  await store.update((tx) => tx.nodes.remove('n3'));
  assert.deepEqual(seenBy('n1'), { own: keyOf(1), peers: [] });
  await store.update((tx) => tx.tasks.remove('t1'));
  assert.deepEqual(seenBy('n1'), { own: '', peers: [] });
});

test('a node without a valid key is on an encrypted network alone', async () => {
  const keys = { n1: keyOf(1), n3: '', n4: `${keyOf(4)}\nAllowedIPs = 0.0.0.0/0` };
  const { seenBy, followers } = await encryptedCluster(keys);
  assert.deepEqual(seenBy('n1'), { own: keyOf(1), peers: [] });
  assert.deepEqual(seenBy('n3'), { own: undefined, peers: [] });
  for (const id of ['n1', 'n3']) {
    const { table } = followers.get(id) ?? assert.fail(id);
    assert.deepEqual([table.machines('sealed').length, table.machines('a').length], [0, 2]);
  }
});

test('two workers of one host use one key: that of a worker that responds', async () => {
  const { seenBy, change } = await encryptedCluster({ n1: keyOf(1), n2: keyOf(2), n3: keyOf(3) });
  assert.deepEqual([seenBy('n1').own, seenBy('n2').own], [keyOf(1), keyOf(1)]);
  assert.deepEqual(seenBy('n3').peers, [`10.9.0.0 ${keyOf(1)}`]);
  const down = { state: NodeStatusState.DOWN, message: NODE_MESSAGE.lost };
  await change('n1', { status: { ...nodeOf('n1').status, ...down } });
  assert.equal(seenBy('n2').own, keyOf(2));
  assert.deepEqual(seenBy('n3').peers, [`10.9.0.1 ${keyOf(2)}`]);
});

test('a task that its own node withdraws is unhealthy for other hosts until that node reconnects', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    for (const id of ['n1', 'n3']) tx.nodes.create(nodeOf(id));
    tx.tasks.create(taskOn(1, 'n1', ['a']));
    tx.tasks.create(taskOn(2, 'n3', ['a']));
  });
  await store.update((tx) => tx.tasks.patch('t2', { state: TaskState.RUNNING }));
  const index = networkIndexOf(store);
  const follower = new NetworkFollower(index, 'n1');
  const seen = (): string[] | undefined => {
    follower.receive();
    return received(follower.table, ['a'])['a'];
  };
  const withdraw = (nodeId: string): void =>
    store.view((view) => index.withdraw(nodeId, 't2', view));

  assert.deepEqual(seen(), ['t2 true']);
  withdraw('n1');
  assert.equal(follower.isAwake, false);
  assert.deepEqual(seen(), ['t2 true']);
  withdraw('n3');
  assert.deepEqual(seen(), ['t2 false']);
  await store.update((tx) => tx.tasks.patch('t2', { state: TaskState.RUNNING }));
  assert.deepEqual(seen(), ['t2 false']);
  store.view((view) => index.reinstate('n3', view));
  assert.deepEqual(seen(), ['t2 true']);
});

test('tasks are a last resort while their Docker Engine is down', async () => {
  const { store } = openMemoryStore(realEnv);
  await store.update((tx) => {
    for (const id of ['n1', 'n3']) tx.nodes.create(nodeOf(id));
    tx.tasks.create(taskOn(1, 'n1', ['a']));
    tx.tasks.create(taskOn(2, 'n3', ['a']));
  });
  await store.update((tx) => tx.tasks.patch('t2', { state: TaskState.RUNNING }));
  const index = networkIndexOf(store);
  const follower = new NetworkFollower(index, 'n1');
  const up = nodeOf('n3').description ?? assert.fail();
  const down = withEngineOutage(up, { reason: 'no socket', isLost: false });
  for (const description of [up, down, up]) {
    await store.update((tx) =>
      tx.nodes.update({ ...(tx.nodes.get('n3') ?? assert.fail()), description }),
    );
    follower.receive();
    const tasks = follower.table.machines('a').flatMap((machine) => machine.tasks);
    assert.deepEqual(
      tasks.map(({ healthy, lastResort }) => ({ healthy, lastResort })),
      [{ healthy: true, lastResort: description === down }],
    );
  }
});
