/** The mesh thread dies, or the whole node restarts, and the same ports are served. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import type { MeshPort } from '../../../shared/lanes/mesh.ts';
import { NO_PORT_OPTIONS } from '../../../shared/model/networks/port-options.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { RouteChanges } from '../../../shared/wire/gen/routes.ts';
import { freePort } from '../../../../test/support/cluster.ts';
import { until } from '../../../../test/support/until.ts';
import { ScriptedManager } from '../../orchestration/agent/testing/scripted-manager.ts';
import { KeyFiles } from '../../cluster/ca/key-files.ts';
import { testCluster } from '../../cluster/ca/testing/identities.ts';
import { readIdentity, SecurityContext } from '../../cluster/ca/security-context.ts';
import { silentLog } from '../../log.ts';
import { newDataKey } from '../../cluster/raft/log/cipher.ts';
import { Role } from '../../cluster/rpc/authorise.ts';
import { Channel } from '../../cluster/rpc/client.ts';
import { MeshThread } from './thread.ts';
import { MeshFile } from './mesh-file.ts';
import { NodeMesh } from './node.ts';

const TIMEOUT_MS = 30_000;

/** A thread that ends resets the connections that it has not closed yet (MSH17). */
const taskSaying = (text: string) =>
  createServer((socket) => void socket.on('error', () => socket.destroy()).end(text));

async function answerOf(port: number, host = '127.0.0.1'): Promise<string> {
  const socket = connect({ port, host });
  const [data] = await once(socket, 'data', { signal: AbortSignal.timeout(TIMEOUT_MS) });
  socket.destroy();
  return String(data);
}

test("a mesh thread that does not answer does not leave a bridge to Docker's DNS", async (t) => {
  const cluster = await testCluster();
  const identity = readIdentity(await cluster.member('node', Role.WORKER), Date.now());
  const thread = new MeshThread({
    publish: [],
    listen: { host: '127.0.0.1', port: 0 },
    identity: () => identity,
    log: silentLog,
    onPorts: () => undefined,
  });
  t.mock.method(thread.traffic, 'call', () =>
    Promise.reject(new RpcError(Code.DEADLINE_EXCEEDED, 'slow')),
  );
  const bridge = { networkId: 'net', gateway: '192.0.2.1', subnet: '', device: '', tunnel: '' };
  assert.equal(await thread.bridge(bridge), '');
  assert.deepEqual(thread.traffic.state.bridges.get('net'), bridge);
});

test('[MSH40] ports are served again by the successor of a thread that was killed, without sidelined tasks', async (t) => {
  const task = taskSaying('here');
  task.listen(0, '127.0.0.1');
  t.after(() => task.close());
  await once(task, 'listening');
  const address = task.address();
  assert.ok(typeof address === 'object' && address !== null);
  const cluster = await testCluster();
  const identity = readIdentity(await cluster.member('node', Role.WORKER), Date.now());
  let reported: readonly MeshPort[] = [];
  const thread = new MeshThread({
    publish: ['127.0.0.1'],
    listen: { host: '127.0.0.1', port: 0 },
    identity: () => identity,
    log: silentLog,
    onPorts: (ports) => (reported = ports),
  });
  await thread.start();
  t.after(() => thread.stop());
  const published = await freePort();
  const ports = [{ published, target: 80 }];
  thread.routes(RouteChanges.create({ complete: true, services: [{ id: 's', ports }] }));
  const local = {
    target: 80,
    protocol: 0,
    host: '127.0.0.1',
    port: address.port,
    published,
    options: NO_PORT_OPTIONS,
  };
  thread.open([{ taskId: 't', serviceId: 's', ports: [local] }]);
  const isServed = (): boolean => reported.some(({ error }) => error === '');
  await until('the port is served', TIMEOUT_MS, isServed);
  assert.equal(await answerOf(published), 'here');

  const paused = taskSaying('paused');
  const pausedPort = await freePort();
  await once(paused.listen(pausedPort, '127.0.0.1'), 'listening');
  t.after(() => paused.close());
  thread.setSidelined(['p']);
  thread.open([{ taskId: 'p', serviceId: 's', ports: [{ ...local, port: pausedPort }] }]);
  const answers = async () => new Set([await answerOf(published), await answerOf(published)]);

  reported = [];
  await thread.kill();
  await until('it is served again', TIMEOUT_MS, isServed);
  assert.deepEqual(await answers(), new Set(['here']));
  thread.setSidelined([]);
  await until('the task is used again', TIMEOUT_MS, async () => (await answers()).has('paused'));
  await thread.drain(['t'], 0);
  assert.ok(thread.isOpen('t'), 'it may have connections still');
  thread.gone(['t']);
  assert.ok(!thread.isOpen('t'));
});

test('[MSH63] [NODE30] under a manager without routes, ports keep their addresses across restarts of node and thread', async () => {
  await using stack = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), 'skein-mesh-'));
  stack.defer(() => rm(directory, { recursive: true }));
  const task = stack.use(taskSaying('here'));
  const port = await freePort();
  await once(task.listen(port, '127.0.0.1'), 'listening');
  const cluster = await testCluster();
  const credentials = await cluster.member('node', Role.WORKER);
  const security = new SecurityContext(
    readIdentity(credentials, Date.now()),
    new KeyFiles(directory),
  );
  const [wide, narrow] = [await freePort(), await freePort()];
  const local = { target: 80, protocol: 0, host: '127.0.0.1', port };
  const ports = [
    { ...local, published: wide, options: NO_PORT_OPTIONS },
    { ...local, published: narrow, options: { ...NO_PORT_OPTIONS, address: '127.0.0.1' } },
  ];
  // Stands for the host's public address.
  const outside = '127.0.0.2';
  const settings = { publish: [outside], listen: { host: '127.0.0.1', port: 0 } };
  const stored = { directory, key: newDataKey(), isNewNode: true, log: silentLog };
  const start = async (): Promise<NodeMesh> => {
    const mesh = new NodeMesh({
      settings,
      security,
      file: await MeshFile.open(stored),
      log: silentLog,
    });
    await mesh.start();
    mesh.opened([{ taskId: 't', serviceId: 's', ports }]);
    return mesh;
  };
  const servesBoth = async (): Promise<void> => {
    await until('the public port answers', TIMEOUT_MS, () => answerOf(wide, outside));
    await until('the loopback port answers', TIMEOUT_MS, () => answerOf(narrow));
    await assert.rejects(answerOf(narrow, outside), { code: 'ECONNREFUSED' });
  };

  let mesh = await start();
  stack.defer(() => mesh.stop());
  await until('the loopback port answers', TIMEOUT_MS, () => answerOf(narrow));
  await assert.rejects(answerOf(wide, outside), { code: 'ECONNREFUSED' });
  const manager = stack.use(await ScriptedManager.start(cluster, 'm1'));
  const { rootPem, ...identity } = credentials;
  using channel = new Channel({ to: 'manager', address: manager.address, rootPem, identity });
  await mesh.follow(channel, new AbortController().signal);
  await servesBoth();
  await mesh.stop();
  mesh = await start();
  await servesBoth();
  await mesh.thread.kill();
  await servesBoth();
});
