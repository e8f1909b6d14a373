/** The tasks of a node that has timed out, in the tables of another node. */
import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { outageMessage, withEngineOutage } from '../../../shared/model/nodes/engine-outage.ts';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import type { TaskCount } from '../../../shared/model/networks/task-counts.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Store, Transaction } from '../../cluster/store/transaction.ts';
import { DelayedDrains } from './delayed-drains.ts';
import { BackendFollower, lead } from './testing/backend-feeds.ts';
import { setStatus, silentNodeStore, stopOld, timeOut } from './testing/silent-node.ts';
import { FollowingNode } from './testing/traffic.ts';

const { STARTING, RUNNING, FAILED, REJECTED, REMOVE } = TaskState;
const { DOWN, READY } = NodeStatusState;

type Step = readonly [what: string, change: (tx: Transaction) => unknown, getsTraffic: boolean];

const setNew = (state: TaskState) => (tx: Transaction) => tx.tasks.patch('new', { state });

const leadsToOld = (nodes: readonly { id: string }[], tasks: readonly TaskCount[] = []): boolean =>
  nodes.some(({ id }) => id === 'entry') && tasks.some(({ nodeId }) => nodeId === 'entry');

/** Returns a function that reads whether ports, routes and the network lead to the old task. */
function follow(t: TestContext, store: Store): () => boolean[] {
  const leader = lead(store);
  t.after(() => leader[Symbol.dispose]());
  const node = new BackendFollower('peer');
  node.connect(leader);
  const { machines } = new FollowingNode(leader.mesh, 'peer', t.signal);
  return () => [
    leadsToOld([...node.ports.nodes.values()], node.ports.services.get('s')?.tasks),
    leadsToOld(node.routes.nodes, node.routes.services[0]?.tasks),
    machines.machines('net')[0]?.tasks[0]?.healthy === true,
  ];
}

async function settle(t: TestContext): Promise<void> {
  for (let turn = 0; turn < 10; turn += 1) {
    await nextTurn();
    t.mock.timers.tick(10_000);
  }
}

/** Checks each step under the first leader, and under a new one. */
async function check(t: TestContext, store: Store, steps: readonly Step[]): Promise<void> {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const first = follow(t, store);
  for (const [what, change, getsTraffic] of steps) {
    await store.update(change);
    const next = follow(t, store);
    await settle(t);
    assert.deepEqual([what, ...first(), ...next()], [what, ...Array(6).fill(getsTraffic)]);
  }
}

test('[AWAY1] a task of a silent node gets traffic until its replacement serves, and never again', async (t) => {
  const { store, addNew } = await silentNodeStore();
  await check(t, store, [
    ['its node times out', timeOut, true],
    ['it is told to stop', stopOld, true],
    ['the replacement starts', addNew(STARTING), true],
    ['the replacement serves', setNew(RUNNING), false],
    ['the replacement fails', setNew(FAILED), false],
  ]);
});

test('[AWAY1] a task that is still wanted gets traffic whenever no other serves', async (t) => {
  const { store, addNew } = await silentNodeStore({ hasVolume: true });
  await check(t, store, [
    ['another serves', addNew(RUNNING), true],
    ['its node times out', timeOut, false],
    ['the other fails', setNew(FAILED), true],
    ['its node is back', setStatus(READY, ''), true],
    ['its daemon was stopped', setStatus(DOWN, NODE_MESSAGE.notRestarted), true],
    ['its engine hangs', setStatus(DOWN, outageMessage({ reason: 'slow', isLost: true })), true],
    ['it is scaled away', (tx) => tx.tasks.patch('old', { desiredState: REMOVE }), false],
  ]);
});

test('[AWAY1] the only task of a global service keeps its traffic, also with a volume', async (t) => {
  const { store, addNew } = await silentNodeStore({ hasVolume: true, slot: 0 });
  await check(t, store, [
    ['its node times out', timeOut, true],
    ['it is told to stop', stopOld, true],
    ['another is rejected', addNew(REJECTED), true],
  ]);
});

for (const event of ['is told to stop', 'loses its volume']) {
  test(`[AWAY2] a writer gets no traffic once it ${event}, although no other serves`, async (t) => {
    const { store, rehome } = await silentNodeStore({ hasVolume: true });
    await check(t, store, [
      ['its node times out', timeOut, true],
      [event, event === 'is told to stop' ? stopOld : rehome, false],
    ]);
  });
}

const OUTAGE = { reason: 'slow', isLost: true };

/** The old task is told to stop on a node whose engine hangs, and which serves no routes itself. */
async function frozenNode(
  t: TestContext,
  kind: 'ports' | 'routes',
  options: Parameters<typeof silentNodeStore>[0] = {},
) {
  const world = await silentNodeStore(options);
  await world.store.update((tx) => {
    const node = tx.nodes.get('entry') ?? assert.fail();
    const spec = { ...node.spec, annotations: { ...node.spec.annotations, labels: { inner: '' } } };
    const description = withEngineOutage(node.description ?? assert.fail(), OUTAGE);
    tx.nodes.update({ ...node, spec, description });
  });
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const leader = lead(world.store);
  t.after(() => leader[Symbol.dispose]());
  const node = new BackendFollower('entry');
  node.connect(leader);
  const open = new Map([['old', { taskId: 'old', serviceId: 's', ports: [] }]]);
  const drains = new DelayedDrains('entry', () => open);
  let hasWaited = false;
  const isDrained = async (): Promise<boolean> => {
    await settle(t);
    drains.setBackends(kind, node[kind]);
    await nextTurn();
    return hasWaited;
  };
  drains.setOutage(OUTAGE);
  await world.store.update(setStatus(DOWN, outageMessage(OUTAGE)));
  await isDrained();
  await world.store.update(stopOld);
  void drains.wait('old').then(() => (hasWaited = true));
  return { ...world, open, drains, isDrained };
}

const ENDS: Record<string, (node: Awaited<ReturnType<typeof frozenNode>>) => unknown> = {
  'its replacement serves': ({ store }) => store.update(setNew(RUNNING)),
  'the engine is back': ({ drains }) => drains.setOutage(undefined),
  'the disk fails': ({ drains }) => drains.setOutage({ ...OUTAGE, isDisk: true }),
  'a local task is left out': ({ open }) =>
    open.set('x', { taskId: 'x', serviceId: 's', ports: [] }),
};

for (const kind of ['ports', 'routes'] as const) {
  for (const [event, cause] of Object.entries(ENDS)) {
    test(`[AWAY6] a task of a frozen engine stays in its node's ${kind} until ${event}`, async (t) => {
      const node = await frozenNode(t, kind);
      await node.store.update(node.addNew(STARTING));
      assert.equal(await node.isDrained(), false);
      await cause(node);
      assert.equal(await node.isDrained(), true);
    });
  }

  test(`[AWAY6] a fenced task of a frozen engine leaves its node's ${kind}`, async (t) => {
    const node = await frozenNode(t, kind, { hasVolume: true });
    assert.equal(await node.isDrained(), true);
  });
}
