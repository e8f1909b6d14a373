import assert from 'node:assert/strict';
import { test } from 'node:test';
import { mountsOf, SOCKET_LABEL } from '../../../shared/model/tasks/docker-socket.ts';
import { withHandingBack, withLocalManager } from '../../../shared/model/nodes/local-manager.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { MountType, NodeRole } from '../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { Bench } from './testing/bench.ts';

const SOCKET = '/var/run/docker.sock';
const GUARDED = `/proc/skein-read-only${SOCKET}`;

const changeNode = (tx: Transaction, id: string, change: (node: Node) => Partial<Node>): void => {
  const node = tx.nodes.get(id) ?? assert.fail(id);
  tx.nodes.update({ ...node, ...change(node) });
};

/** The sources that an engine beside the manager `m1` is sent, by mode, after `change`. */
async function sourcesAfter(change: (tx: Transaction) => void): Promise<Record<string, string>> {
  await using bench = await Bench.open(['n1', 'm1']);
  const { sessionId } = await bench.register('n1');
  await bench.write((tx) => {
    changeNode(tx, 'm1', () => ({ role: NodeRole.MANAGER }));
    changeNode(tx, 'n1', ({ spec }) => ({
      description: Node.create({ description: { engine: {} } }).description,
      spec: withLocalManager(spec, { nodeId: 'm1', sockets: '/sockets' }),
    }));
  });
  await bench.write(change);
  const mounts = [{ type: MountType.BIND, source: SOCKET, target: SOCKET }];
  for (const mode of ['cluster', 'read-only', 'engine']) {
    await bench.createTask(mode, {
      serviceId: mode,
      serviceAnnotations: { labels: { [SOCKET_LABEL]: mode } },
      spec: { runtime: { case: 'container', value: { image: 'x', mounts } } },
    });
  }
  const { changes } = await bench.assignments(sessionId).next();
  const stored = bench.store.view((view) => view.tasks.get('cluster')?.toTask()) ?? assert.fail();
  assert.equal(mountsOf(stored.spec)[0]?.source, SOCKET);
  return Object.fromEntries(
    changes.map(({ assignment }) => {
      const task = assignment?.item?.case === 'task' ? assignment.item.value : assert.fail();
      return [task.id, mountsOf(task.spec)[0]?.source ?? ''];
    }),
  );
}

test('[DSP20] an engine beside a manager gets its sockets', async () => {
  const readOnly = { 'read-only': '/sockets/read-only/docker.sock', engine: SOCKET };
  assert.deepEqual(await sourcesAfter(() => undefined), {
    cluster: '/sockets/cluster/docker.sock',
    ...readOnly,
  });
  const managing = await sourcesAfter((tx) =>
    changeNode(tx, 'n1', () => ({ role: NodeRole.MANAGER })),
  );
  assert.deepEqual(managing, { cluster: SOCKET, ...readOnly });
});

const WITHOUT_SOCKETS: Readonly<Record<string, (tx: Transaction) => void>> = {
  'the engine has no manager beside it': (tx) =>
    changeNode(tx, 'n1', ({ spec }) => ({ spec: withLocalManager(spec, undefined) })),
  'the manager cannot mount': (tx) =>
    changeNode(tx, 'n1', ({ spec }) => ({
      spec: withLocalManager(spec, { nodeId: 'm1', sockets: undefined }),
    })),
  'the manager was demoted': (tx) => changeNode(tx, 'm1', () => ({ role: NodeRole.WORKER })),
  'the swarm is being handed back': (tx) => {
    const cluster = tx.clusters.get('cluster') ?? assert.fail();
    tx.clusters.update({ ...cluster, spec: withHandingBack(cluster.spec, true) });
  },
};

for (const [when, change] of Object.entries(WITHOUT_SOCKETS)) {
  test(`[DSP20] a read-only task gets no socket, and others the engine's, when ${when}`, async () => {
    const sources = await sourcesAfter(change);
    assert.deepEqual(sources, { cluster: SOCKET, 'read-only': GUARDED, engine: SOCKET });
  });
}
