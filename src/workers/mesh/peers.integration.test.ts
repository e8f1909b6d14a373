import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, createSecureContext, createServer } from 'node:tls';
import { freePort } from '../../../test/support/cluster.ts';
import { reported } from '../../../test/support/handover.ts';
import { beginHttp2, resetAfterGoaway } from '../../../test/support/http2-frames.ts';
import { TestMesh, TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { Role } from '../../main/cluster/rpc/authorise.ts';
import { PEER } from '../../shared/host/peers/peer-limits.ts';
import { PeerServer } from '../../shared/host/peers/peer-server.ts';
import { probeTcp } from '../../shared/host/tcp-probe.ts';
import { PeerSession } from '../../shared/host/peers/peer-session.ts';
import { Peers } from '../../shared/host/peers/peers.ts';
import { SilentClients } from '../../../test/support/silent-clients.ts';

test('a session that is given up as it connects does not crash the thread', async () => {
  const cluster = await testCluster();
  await using peer = new TestMesh([]);
  await peer.identify(cluster, 'peer');
  const { certificatePem: cert, keyPem: key, rootPem: ca } = await cluster.member('a', Role.WORKER);
  const context = createSecureContext({ cert, key, ca });
  const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
  const { http } =
    peers.session({ nodeId: 'peer', address: await peer.address() }) ?? assert.fail();
  http.prependOnceListener('connect', () => http.destroy());
  await assert.doesNotReject(once(http, 'close'));
});

test('[PEER5] new streams avoid a congested connection, up to the limit of connections', async (t) => {
  const cluster = await testCluster();
  await using mesh = new TestMesh([]);
  await mesh.identify(cluster, 'peer');
  const peer = { nodeId: 'peer', address: await mesh.address() };
  const peers = new Peers(() => ({ clusterId: '', context: createSecureContext() }));
  const used = (): number => new Set(Array.from({ length: 10 }, () => peers.session(peer))).size;
  assert.equal(used(), 1);
  t.mock.getter(PeerSession.prototype, 'isCongested', () => true);
  assert.equal(used(), PEER.connections - 1);
  peers.end();
});

test('[MSH34] a connection that shows no certificate in time is closed, and that of a node stays', async (t) => {
  const cluster = await testCluster();
  await using mesh = new TestMesh([]);
  await mesh.identify(cluster, 'peer');
  const address = await mesh.address();
  using silent = await SilentClients.open(3, {
    host: '127.0.0.1',
    port: Number(address.split(':')[1]),
  });
  const { certificatePem: cert, keyPem: key, rootPem: ca } = await cluster.member('a', Role.WORKER);
  const context = createSecureContext({ cert, key, ca });
  const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
  t.after(() => peers.end());
  const session = peers.session({ nodeId: 'peer', address }) ?? assert.fail();
  assert.ok(await session.answers(60_000));
  const now = performance.now.bind(performance);
  t.mock.method(performance, 'now', () => now() + 10_000);
  await silent.untilAtMost(0);
  assert.ok(await session.answers(60_000));
});

test('[PEER8] a node that has reset its connection does not keep a retired thread running', async () => {
  const cluster = await testCluster();
  await using mesh = new TestMesh([]);
  await mesh.identify(cluster, 'peer');
  const { certificatePem: cert, keyPem: key, rootPem: ca } = await cluster.member('a', Role.WORKER);
  const port = Number((await mesh.address()).split(':')[1]);
  const identity = { cert, key, ca, servername: 'peer', ALPNProtocols: ['h2'] };
  const socket = connect({ host: '127.0.0.1', port, ...identity });
  await beginHttp2(socket.setNoDelay(), 'client');
  resetAfterGoaway(socket);
  // The mesh reads the frames before it retires.
  await sleep(100);
  mesh.handle({ t: 'retire' });
  await reported(mesh, 'drained');
});

test('[PEER8] a node closes its own connection when the other node has reset it', async (t) => {
  const cluster = await testCluster();
  const { certificatePem: cert, keyPem: key, rootPem: ca } = await cluster.member('a', Role.WORKER);
  const server = createServer({ cert, key, ALPNProtocols: ['h2'], noDelay: true });
  t.after(() => server.close());
  const port = await freePort();
  await once(server.listen(port, '127.0.0.1'), 'listening');
  const context = createSecureContext({ ca });
  const peers = new Peers(() => ({ clusterId: cluster.organization, context }));
  t.after(() => peers.end());
  const address = `127.0.0.1:${port}`;
  const session = peers.session({ nodeId: 'a', address }) ?? assert.fail();
  const [socket] = await once(server, 'secureConnection');
  await beginHttp2(socket, 'server');
  resetAfterGoaway(socket);
  await until('the session has ended', TIMEOUT_MS, () => session.http.destroyed);
});

test('[MSH64] the mesh port opens when its address appears, and the failure is logged once', async (t) => {
  const missing = Object.assign(new Error('no address'), { code: 'EADDRNOTAVAIL' });
  t.mock.method(PeerServer.prototype, 'listen', () => Promise.reject(missing), { times: 2 });
  await using mesh = new TestMesh([]);
  await mesh.identify(await testCluster(), 'peer');
  const ports = () => mesh.received.flatMap((each) => (each.t === 'listening' ? each.port : []));
  const port = await until('the mesh listens', TIMEOUT_MS, () => ports().find((each) => each > 0));
  assert.deepEqual(ports(), [0, port]);
  assert.equal(await probeTcp({ host: '127.0.0.1', port }, TIMEOUT_MS), 'open');
  const logs = mesh.received.filter(({ t: kind }) => kind === 'log');
  assert.equal(JSON.stringify(logs).match(/cannot listen/g)?.length, 1);
});
