/** Paused tasks in the tables that nodes follow. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import { until } from '../../../../test/support/until.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { CAUSE_WORDS } from '../../../shared/model/tasks/task-cause.ts';
import { EdgeService } from '../../../shared/wire/gen/edge.ts';
import { Node, Service, Task } from '../../../shared/wire/gen/objects.ts';
import type { NeighbourTask } from '../../../shared/wire/gen/routes.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { realEnv } from '../../env.ts';
import { edgeBackends } from '../https/testing/backends.ts';
import { RoutedTasks } from '../https/routed-tasks.ts';
import { openMemoryStore } from '../../cluster/store/testing/memory-log.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { MeshService } from './service.ts';
import { FollowingNode } from './testing/traffic.ts';

const { RUNNING, FAILED } = TaskState;
const { READY, DOWN } = NodeStatusState;
const WEB = EdgeService.create({ id: 'web', ports: [{ target: 80 }] });

/** Task `a` runs on node `a`, and `b` on `b`. Node `beside` shares the engine of `a`. */
function populate(tx: Transaction): void {
  const hosts = { a: 'a', b: 'b', beside: 'a' };
  for (const [at, [id, host]] of Object.entries(hosts).entries()) {
    const plugins = [
      { type: 'Mesh', name: '7947' },
      { type: FACTS.host, name: host },
      { type: FACTS.tunnel, name: 'vxlan' },
      { type: FACTS.virtualIp, name: 'nftables' },
    ];
    const status = { state: READY, addr: `10.9.0.${at + 1}` };
    tx.nodes.create(Node.create({ id, status, description: { engine: { plugins } } }));
  }
  const endpoint = { ports: [{ targetPort: 80, publishedPort: 8080 }] };
  tx.services.create(
    Service.create({ id: 'web', spec: { annotations: { name: 'web' } }, endpoint }),
  );
  for (const [at, id] of ['a', 'b', 'client'].entries()) {
    const networks = [{ network: { id: 'net' }, addresses: [`10.0.0.${at + 5}/24`] }];
    const running = { status: { state: RUNNING }, desiredState: RUNNING };
    const place = id === 'client' ? { nodeId: 'b' } : { nodeId: id, serviceId: 'web' };
    tx.tasks.create(Task.create({ id, ...place, networks, ...running }));
  }
}

const report =
  (id: string, state: TaskState, err = '') =>
  (tx: Transaction) => {
    const task = tx.tasks.get(id)?.toTask() ?? assert.fail(id);
    tx.tasks.update({ ...task, status: { ...task.status, state, err } });
  };

const setNodeB = (state: NodeStatusState, message: string) => (tx: Transaction) => {
  const node = tx.nodes.get('b') ?? assert.fail();
  tx.nodes.update({ ...node, status: { ...node.status, state, message } });
};

const hasA = (tasks: readonly NeighbourTask[] = []): boolean =>
  tasks.some(({ id, healthy }) => id === 'a' && healthy);

test('[MSH40] a paused task is in the tables only while no other task serves', async (t) => {
  const { store } = openMemoryStore(realEnv);
  await store.update(populate);
  const lead = () => {
    const mesh = new MeshService(store);
    mesh.start();
    t.after(() => mesh.stop());
    const follow = (id: string) => new FollowingNode(mesh, id, t.signal);
    return { a: follow('a'), b: follow('b'), beside: follow('beside') };
  };
  let nodes = lead();
  const tables = () => ({
    routes: store
      .view((view) => edgeBackends([WEB], view))
      .services[0]?.tasks.some(({ nodeId }) => nodeId === 'a'),
    ports: nodes.b.routes.services.get('web')?.tasks.some(({ nodeId }) => nodeId === 'a'),
    otherHost: hasA(nodes.b.machines.machines('net')[0]?.tasks),
    ownHost: hasA(nodes.a.machines.virtualIps.local('net')),
    sameEngine: hasA(nodes.beside.neighbours),
    ownNode: !nodes.a.sidelined.includes('a'),
  });
  const expect = (what: string, isListed: boolean) =>
    until(what, 30_000, () => isDeepStrictEqual([...new Set(Object.values(tables()))], [isListed]));
  const pause = report('a', RUNNING, CAUSE_WORDS.paused);
  const steps = [
    ['it is paused', pause, false],
    ['the other node is lost', setNodeB(DOWN, NODE_MESSAGE.lost), true],
    ['the other node is held', setNodeB(DOWN, NODE_MESSAGE.heldAlone), false],
    ['its pause has ended', report('a', RUNNING), true],
    ['it is paused again', pause, false],
    ['both are paused', report('b', RUNNING, CAUSE_WORDS.paused), true],
    ['the other serves again', report('b', RUNNING), false],
  ] as const;
  await expect('both serve', true);
  for (const [what, change, isListed] of steps) {
    await store.update(change);
    await expect(what, isListed);
  }
  nodes = lead();
  await expect('a new leader has started', false);
  await store.update(report('b', FAILED));
  await expect('the other has failed', true);
});

test("[MSH40] a node's proxy leaves out its own sidelined task", () => {
  const tasks = new RoutedTasks();
  tasks.setServices([WEB]);
  const address = { host: '10.0.0.5', mapped: [] };
  tasks.open(['a', 'b'].map((taskId) => ({ taskId, serviceId: 'web', ports: [], address })));
  const targets = (): string[] => tasks.targets().map(({ taskId }) => taskId);
  assert.equal(tasks.setSidelined(['elsewhere']), false);
  assert.deepEqual([tasks.setSidelined(['a']), targets()], [true, ['b']]);
  assert.deepEqual([tasks.setSidelined([]), targets()], [true, ['a', 'b']]);
});
