/** Which tasks the leader reports as abandoned, over a store in memory. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import { MountType, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import { realEnv } from '../../env.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { placeOf, rehomed, volumeRecords } from '../../workloads/volumes/stored.ts';
import { NetworkFollower, networkIndexOf } from './testing/networks.ts';

function nodeOf(id: string, addr: string): Node {
  const plugins = [
    { type: 'Mesh', name: '7947' },
    { type: FACTS.host, name: id },
    { type: FACTS.tunnel, name: 'vxlan' },
    { type: FACTS.virtualIp, name: 'nftables' },
  ];
  return Node.create({
    id,
    status: { state: NodeStatusState.READY, addr },
    description: { engine: { plugins } },
  });
}

const [HOME, OTHER] = [nodeOf('home', '10.9.0.1'), nodeOf('other', '10.9.0.2')];
const RECORD = VolumeRecord.create({
  name: 'data',
  mode: VolumeMode.FOLLOW,
  home: placeOf(HOME),
  users: [{ service: 'db', slot: 1 }],
});

async function setUp() {
  const { store } = openMemoryStore(realEnv);
  const annotations = { name: 'db' };
  const mounts = [{ type: MountType.VOLUME, source: 'data', target: '/data' }];
  const spec = { runtime: { case: 'container', value: { mounts } } } as const;
  const running = {
    status: { state: TaskState.RUNNING },
    desiredState: TaskState.RUNNING,
    networks: [{ network: { id: 'net' }, addresses: ['10.0.0.5/24'] }],
  };
  await store.update((tx) => {
    for (const node of [HOME, OTHER]) tx.nodes.create(node);
    tx.services.create(
      Service.create({
        id: 'db',
        spec: { annotations, task: spec, mode: { case: 'replicated', value: { replicas: 1n } } },
      }),
    );
    tx.tasks.create(
      Task.create({
        ...running,
        id: 'db',
        nodeId: 'home',
        serviceId: 'db',
        slot: 1,
        spec,
        serviceAnnotations: annotations,
      }),
    );
    tx.tasks.create(Task.create({ ...running, id: 'client', nodeId: 'other' }));
    volumeRecords.create(tx, 'record', RECORD);
  });
  const index = networkIndexOf(store);
  /** Whether the task is abandoned after a change, for another host and for its own. */
  return async (change: (tx: Transaction) => unknown) => {
    await store.update(change);
    const [other, home] = ['other', 'home'].map((id) => new NetworkFollower(index, id).receive());
    const sites = [other?.machines ?? [], home?.virtualIps?.local ?? []];
    return sites.map(([site]) => site?.tasks[0]?.abandoned);
  };
}

const stop = (tx: Transaction) => tx.tasks.patch('db', { desiredState: TaskState.SHUTDOWN });

const down = (message: string) => (tx: Transaction) => {
  const node = tx.nodes.get('home') ?? assert.fail();
  tx.nodes.update({ ...node, status: { ...node.status, state: NodeStatusState.DOWN, message } });
};

test('[VIP14] a task on a node that is down is abandoned once it is to stop, unless the node is held', async () => {
  const after = await setUp();
  assert.deepEqual(await after(down(NODE_MESSAGE.lost)), [false, false]);
  assert.deepEqual(await after(stop), [true, false]);
  assert.deepEqual(await after(down(NODE_MESSAGE.heldWithMost)), [false, false]);
});

test('[VIP14] a task that does not stop is abandoned when its volume gets another home', async () => {
  const after = await setUp();
  assert.deepEqual(await after(stop), [false, false]);
  const moved = rehomed(RECORD, placeOf(OTHER), 0);
  assert.deepEqual(await after((tx) => volumeRecords.update(tx, 'record', moved)), [true, true]);
});
