/** A store with the service `s`, which has a port, a route and a network, and whose task `old` runs on `entry`. */
import assert from 'node:assert/strict';
import { FACTS } from '../../../../shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { Node, Service, Task } from '../../../../shared/wire/gen/objects.ts';
import { MountType, NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import { realEnv } from '../../../env.ts';
import { BUILD_VERSION } from '../../../version.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import { placeOf, rehomed, volumeRecords } from '../../../workloads/volumes/stored.ts';

const { RUNNING, SHUTDOWN } = TaskState;

function nodeOf(id: string, mesh: string): Node {
  const plugins = [
    { type: FACTS.runtime, name: 'docker' },
    { type: FACTS.version, name: BUILD_VERSION },
    { type: FACTS.mesh, name: mesh },
    { type: FACTS.host, name: id },
    { type: FACTS.tunnel, name: 'vxlan' },
    { type: FACTS.virtualIp, name: 'nftables' },
  ];
  const status = { state: NodeStatusState.READY, addr: mesh.split(':')[0] ?? '' };
  return Node.create({ id, status, description: { engine: { plugins } } });
}

export const setStatus = (state: NodeStatusState, message: string) => (tx: Transaction) => {
  const node = tx.nodes.get('entry') ?? assert.fail();
  tx.nodes.update({ ...node, status: { ...node.status, state, message } });
};

export const timeOut = setStatus(NodeStatusState.DOWN, NODE_MESSAGE.lost);
export const stopOld = (tx: Transaction) => tx.tasks.patch('old', { desiredState: SHUTDOWN });

export async function silentNodeStore({
  hasVolume = false,
  slot = 1,
  entry = '10.9.0.1:7947',
  peer = '10.9.0.2:7947',
  publishedPort = 8080,
} = {}) {
  // Each task is younger than the one before.
  let nowMs = Date.now();
  const { store } = openMemoryStore({ ...realEnv, nowMs: () => (nowMs += 1) });
  const [home, other] = [nodeOf('entry', entry), nodeOf('peer', peer)];
  const annotations = { name: 's', labels: { 'com.skein.route.0': 'shop.test:80' } };
  const mounts = hasVolume ? [{ type: MountType.VOLUME, source: 'data', target: '/data' }] : [];
  const spec = { runtime: { case: 'container', value: { mounts } } } as const;
  const mode = { case: 'replicated', value: { replicas: 1n } } as const;
  const record = VolumeRecord.create({
    name: 'data',
    mode: VolumeMode.FOLLOW,
    home: placeOf(home),
    users: [{ service: 's', slot }],
  });
  let tasks = 0;
  const taskOf = (id: string, nodeId: string, state: TaskState = RUNNING, serviceId = 's') =>
    Task.create({
      id,
      nodeId,
      serviceId,
      slot,
      spec,
      serviceAnnotations: annotations,
      status: { state },
      desiredState: RUNNING,
      networks: [{ network: { id: 'net' }, addresses: [`10.0.0.${(tasks += 1)}/24`] }],
    });
  await store.update((tx) => {
    for (const node of [home, other]) tx.nodes.create(node);
    const endpoint = { ports: [{ targetPort: 80, publishedPort }] };
    tx.services.create(
      Service.create({ id: 's', spec: { annotations, task: spec, mode }, endpoint }),
    );
    tx.tasks.create(taskOf('old', 'entry'));
    tx.tasks.create(taskOf('client', 'peer', RUNNING, 'other'));
    volumeRecords.create(tx, 'record', record);
  });
  return {
    store,
    addNew: (state: TaskState) => (tx: Transaction) =>
      tx.tasks.create(taskOf('new', 'peer', state)),
    /** Every failover, `volume adopt` and a restore to another node commit this. */
    rehome: (tx: Transaction) =>
      volumeRecords.update(tx, 'record', rehomed(record, placeOf(other), 0)),
  };
}
