/** A node's mesh and edge, whose daemon sends nothing more, beside a leader and a second node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { IncomingHttpHeaders } from 'node:http2';
import { connect, createServer as createTcpServer } from 'node:net';
import { test, type TestContext } from 'node:test';
import { createSecureContext } from 'node:tls';
import { TestEdge } from '../../../../test/support/edge.ts';
import { ask, served, service, TestMesh, TIMEOUT_MS } from '../../../../test/support/mesh.ts';
import { until } from '../../../../test/support/until.ts';
import { CONTAINER_PATH } from '../../../shared/host/peers/container-check.ts';
import { Peers } from '../../../shared/host/peers/peers.ts';
import { postTables } from '../../../shared/host/peers/pushed-tables.ts';
import { OUTAGE_PREFIXES } from '../../../shared/model/nodes/engine-outage.ts';
import { FACTS } from '../../../shared/model/nodes/facts.ts';
import { MachineTable } from '../../../shared/model/networks/machine-table.ts';
import { NetworkChanges, PushedTables } from '../../../shared/wire/gen/routes.ts';
import { NodeDescription, NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { silentLog } from '../../log.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { TablePusher } from './table-pusher.ts';
import { lead } from './testing/backend-feeds.ts';
import { setStatus, silentNodeStore, stopOld, timeOut } from './testing/silent-node.ts';

const skip = process.getuid?.() !== 0 && 'resetting sockets needs root';
const GET = 'GET / HTTP/1.1\r\nhost: s\r\n\r\n';

async function setUp(t: TestContext, hasVolume: boolean, confirmTerm = () => Promise.resolve()) {
  const cluster = await testCluster();
  const cleanup = new AsyncDisposableStack();
  t.after(() => cleanup.disposeAsync());
  const edge = cleanup.use(await TestEdge.start(cluster));
  const mesh = cleanup.use(new TestMesh(['127.0.0.1']));
  mesh.onMessage = (message) => {
    if (message.t === 'withdrawn') edge.handle(message);
    if (message.t === 'pushed') edge.handle({ t: 'update', message: message.tables.edge });
  };
  await mesh.identify(cluster, 'entry');
  const task = (name: string): Promise<number> =>
    edge.listen(createServer({ keepAliveTimeout: 0 }, (_request, response) => response.end(name)));
  const [oldPort, newPort] = [await task('old'), await task('new')];
  const placeholder = createTcpServer();
  const publishedPort = await edge.listen(placeholder);
  await once(placeholder.close(), 'close');
  mesh.open('old', oldPort);
  mesh.routes(service(publishedPort));
  edge.targets({ old: oldPort });
  edge.peer.open('new', newPort);
  const target = { taskId: 'new', serviceId: 's', target: 80, host: '127.0.0.1', port: newPort };
  edge.peer.mesh.handle([{ t: 'targets', targets: [target] }]);
  await served(mesh, publishedPort);
  const [entry, peer] = [await mesh.address(), await edge.peer.address()];
  const stored = await silentNodeStore({ hasVolume, entry, peer, publishedPort });
  const leader = cleanup.use(lead(stored.store));
  const credentials = await cluster.member('leader', Role.MANAGER);
  const tablesOf = (id: string) => ({
    ...leader.mesh.snapshotFor(id),
    edge: leader.edge.snapshotFor(id),
  });
  const pusher = new TablePusher({
    store: stored.store,
    identity: () => ({ organization: cluster.organization, credentials }),
    confirmTerm,
    tablesOf,
    log: silentLog,
  });
  pusher.start();
  cleanup.defer(() => pusher.stop());
  const pooled = connect(publishedPort, '127.0.0.1').on('error', () => pooled.destroy());
  cleanup.defer(() => void pooled.destroy());
  pooled.write(GET);
  await once(pooled, 'data');
  const client = edge.client('HTTP/1.1');
  /** The tasks that answer several requests to the port and the route. */
  const answering = async (): Promise<string> => {
    const names = new Set<string>();
    for (let count = 0; count < 4; count += 1)
      names.add((await ask(publishedPort, GET)).slice(-3)).add((await client.fetch('/')).text);
    return [...names].join();
  };
  return { ...stored, cluster, mesh, pooled, answering, tablesOf, pusher };
}

function skipAhead(t: TestContext): void {
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 10_000);
}

test(
  '[AWAY3] [AWAY4] after a failover, the old host resets its clients and sends them to the new database',
  { skip },
  async (t) => {
    const { store, rehome, addNew, pooled, answering } = await setUp(t, true);
    skipAhead(t);
    await store.update(timeOut);
    assert.equal(await answering(), 'old');
    await store.update((tx) => [stopOld, rehome].map((change) => change(tx)));
    await until('the connection is reset', TIMEOUT_MS, () => pooled.errored !== null);
    const held = answering();
    await store.update(addNew(TaskState.RUNNING));
    assert.equal(await held, 'new');
  },
);

test('[AWAY4] a replaced task without data gets no new connections, and keeps its open ones', async (t) => {
  const { store, addNew, pooled, answering } = await setUp(t, false);
  skipAhead(t);
  await store.update((tx) =>
    [timeOut, stopOld, addNew(TaskState.RUNNING)].map((change) => change(tx)),
  );
  await until('only the new task answers', TIMEOUT_MS, async () => (await answering()) === 'new');
  pooled.write(GET);
  assert.match(String(await once(pooled, 'data')), /old$/);
});

test(
  '[AWAY4] the tasks of a node that is removed while it is down are fenced',
  { skip },
  async (t) => {
    const { store, pooled } = await setUp(t, true);
    skipAhead(t);
    await store.update(timeOut);
    await store.update((tx) => tx.nodes.remove('entry'));
    await until('the connection is reset', TIMEOUT_MS, () => pooled.errored !== null);
  },
);

test(
  '[AWAY4] the tasks of a node that is removed just after its daemon has died are fenced',
  { skip },
  async (t) => {
    const { store, mesh, pooled } = await setUp(t, true);
    const pushes = t.mock.method(PushedTables, 'decode');
    mesh.mesh.handle([{ t: 'following' }]);
    await store.update((tx) => tx.nodes.remove('entry'));
    await until('the node has refused a push', TIMEOUT_MS, () => pushes.mock.callCount() > 0);
    skipAhead(t);
    await until('the connection is reset', TIMEOUT_MS, () => pooled.errored !== null);
  },
);

test(
  '[AWAY3] a failover reaches a node that is down for its disk, and has no daemon',
  { skip },
  async (t) => {
    const { store, rehome, pooled } = await setUp(t, true);
    skipAhead(t);
    const fail = setStatus(NodeStatusState.DOWN, `${OUTAGE_PREFIXES.disk}I/O error`);
    await store.update((tx) => [fail, stopOld, rehome].map((change) => change(tx)));
    await until('the connection is reset', TIMEOUT_MS, () => pooled.errored !== null);
  },
);

test('[AWAY7] a node takes tables only from a manager, and not while its daemon follows a leader', async (t) => {
  const { cluster, mesh, tablesOf, answering } = await setUp(t, false);
  skipAhead(t);
  const post = async (role: Role, bytes: Uint8Array): Promise<void> => {
    const { certificatePem: cert, keyPem: key, rootPem: ca } = await cluster.member('sender', role);
    const context = createSecureContext({ cert, key, ca });
    const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
    const session = peers.session({ nodeId: 'entry', address: await mesh.address() });
    mesh.mesh.handle([{ t: 'following' }]);
    await postTables(session ?? assert.fail(), bytes).finally(() => peers.end());
  };
  const tables = PushedTables.encode(
    PushedTables.create({ ...tablesOf('entry'), replacedTaskIds: ['old'] }),
  );
  await assert.rejects(post(Role.WORKER, tables), /403/);
  await assert.rejects(post(Role.MANAGER, tables), /409/);
  await assert.rejects(post(Role.MANAGER, tables.subarray(0, 5)), /400/);
  assert.equal(await answering(), 'old');
});

test('[AWAY8] a leader that cannot confirm its term pushes no tables', async (t) => {
  const confirmTerm = t.mock.fn(() => Promise.reject(new Error('no quorum')));
  const { store } = await setUp(t, true, confirmTerm);
  const pushes = t.mock.method(PushedTables, 'decode');
  await store.update(timeOut);
  await until('the leader tries again', TIMEOUT_MS, () => confirmTerm.mock.callCount() > 1);
  assert.equal(pushes.mock.callCount(), 0);
});

test('[AWAY3] the pushed networks drop a remote task that has ended, and abandon the old database', async () => {
  const { store, rehome, addNew } = await silentNodeStore({ hasVolume: true });
  using leader = lead(store);
  const table = new MachineTable();
  const push = async () => {
    const { networks } = await until('the store is read', TIMEOUT_MS, () =>
      leader.mesh.snapshotFor('entry'),
    );
    table.merge(NetworkChanges.decode(networks));
    const remote = table.machines('net').flatMap(({ tasks }) => tasks.map(({ id }) => id));
    return { remote, isAbandoned: table.virtualIps.local('net')[0]?.abandoned };
  };
  assert.deepEqual(await push(), { remote: ['client'], isAbandoned: false });
  await store.update((tx) => {
    for (const change of [timeOut, stopOld, rehome, addNew(TaskState.RUNNING)]) change(tx);
    tx.tasks.patch('client', { state: TaskState.FAILED });
  });
  assert.deepEqual(await push(), { remote: ['new'], isAbandoned: true });
});

test('[AWAY10] a node tells only a manager whether a process is in a container', async (t) => {
  const { store, cluster, mesh, pusher } = await setUp(t, false);
  const node = store.view((view) => view.nodes.get('entry')) ?? assert.fail();
  const container = { containerId: 'c'.repeat(64), pid: process.pid };
  assert.equal(await pusher.runsContainer(node, container, TIMEOUT_MS), false);
  const worker = await cluster.member('other', Role.WORKER);
  const { certificatePem: cert, keyPem: key, rootPem: ca } = worker;
  const context = createSecureContext({ cert, key, ca });
  const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
  t.after(() => peers.end());
  const session = peers.session({ nodeId: 'entry', address: await mesh.address() });
  const stream = (session ?? assert.fail()).request(CONTAINER_PATH, {}, true);
  const [headers]: IncomingHttpHeaders[] = await once(stream, 'response');
  assert.equal(headers?.[':status'], 403);
});

test('[UPG12] a node before 0.8 gets no tables while its daemon is away', async (t) => {
  const { store, pusher } = await setUp(t, false);
  skipAhead(t);
  await store.update((tx) => {
    const node = tx.nodes.get('entry') ?? assert.fail();
    const plugins = node.description?.engine?.plugins.map((each) =>
      each.type === FACTS.version ? { ...each, name: '0.7.0' } : each,
    );
    tx.nodes.update({ ...node, description: NodeDescription.create({ engine: { plugins } }) });
  });
  await store.update(timeOut);
  assert.deepEqual(await pusher.confirmedNodeIds(TIMEOUT_MS), []);
});

test('[OPT14] a node is confirmed only while it takes the newest tables', async (t) => {
  const { store, mesh, addNew, pusher } = await setUp(t, false);
  skipAhead(t);
  await store.update(timeOut);
  assert.deepEqual(await pusher.confirmedNodeIds(TIMEOUT_MS), ['entry']);
  // It refuses tables from now on.
  mesh.mesh.handle([{ t: 'following' }]);
  await store.update(addNew(TaskState.RUNNING));
  assert.deepEqual(await pusher.confirmedNodeIds(TIMEOUT_MS), []);
});
