/** The windows of gRPC connections, as bytes in flight. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposableSync } from 'node:fs';
import { type ClientHttp2Session, connect } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { HoldingRelay } from '../../../../test/support/bytes-in-flight.ts';
import { until } from '../../../../test/support/until.ts';
import type { ServiceClient } from '../../../shared/rpc/service.ts';
import { AccessResponse } from '../../../shared/wire/gen/access.ts';
import { silentLog } from '../../log.ts';
import { testCluster } from '../ca/testing/identities.ts';
import { linked } from '../link/testing/linked.ts';
import { Role } from './authorise.ts';
import { Channel } from './client.ts';
import { type Credentials, listenSocket, listenTcp } from './listener.ts';
import { implement, type Sink } from './service.ts';

const TIMEOUT_MS = 60_000;
const [BYTE, BULK] = [Buffer.alloc(1), Buffer.alloc(2 << 20)];
const DEFAULT_WINDOW = 65_535;

let newestSink: Sink<AccessResponse> | undefined;
/** `Exec` echoes, and `Forward` never reads. */
const services = [
  implement('NodeAccess', {
    Exec: async (requests, _caller, sink) => {
      newestSink = sink;
      for await (const { data } of requests) await sink.write(AccessResponse.create({ data }));
    },
    Forward: async (_requests, _caller, { signal }) => void (await once(signal, 'abort')),
  }),
];

const cluster = await testCluster();
const { organization } = cluster;
const credentials = await cluster.member('m', Role.MANAGER);
const common = { credentials, services, log: silentLog };
const policy = { organization, isRemoved: (nodeId: string) => nodeId === 'removed' };
const self = () => ({ nodeId: 'm', organization, roles: [Role.MANAGER], remoteAddress: '' });
const listen = () => listenTcp({ ...common, host: '127.0.0.1', port: 0, policy });
const channelTo = ({ address }: { address: string }): Channel =>
  new Channel({ to: 'manager', address, rootPem: credentials.rootPem, identity: credentials });

/** Resolves after two round trips, so the settings have arrived. */
async function openEcho(client: ServiceClient<'NodeAccess'>) {
  const call = client.Exec();
  const responses = call.responses[Symbol.asyncIterator]();
  const echo = async (data: Buffer): Promise<void> => {
    await call.write({ data });
    assert.equal((await responses.next()).value.data.length, data.length);
  };
  await echo(BYTE);
  await echo(BYTE);
  return echo;
}

async function assertFillsBothWays(
  client: ServiceClient<'NodeAccess'>,
  relay: HoldingRelay,
  caller: 'client' | 'server',
): Promise<void> {
  const echo = await openEcho(client);
  await relay.assertFills(caller, () => echo(BULK));
  await openEcho(client);
  await relay.assertFills(caller === 'client' ? 'server' : 'client', () =>
    newestSink?.write(AccessResponse.create({ data: BULK })),
  );
}

test('[FLOW1] calls on the control socket fill a distant link', async () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'skein-flow-'));
  await using listener = await listenSocket({ ...common, path: join(directory.path, 's'), self });
  using relay = await HoldingRelay.to(listener.address);
  using channel = channelTo(relay);
  await assertFillsBothWays(channel.service('NodeAccess'), relay, 'client');
});

test('[FLOW1] calls between managers fill a distant link', async () => {
  await using listener = await listen();
  using relay = await HoldingRelay.to(listener.port);
  using channel = channelTo(relay);
  await assertFillsBothWays(channel.service('NodeAccess'), relay, 'client');
});

test("[FLOW1] a manager's calls to a task's node fill a distant link", async () => {
  await using manager = await linked();
  using relay = await HoldingRelay.to(manager.listener.port);
  const node = await manager.add('n', services);
  node.setManagers([]);
  await until('the direct link closes', TIMEOUT_MS, () => manager.links.get('n') === undefined);
  node.setManagers([relay.address]);
  await until('the relayed link opens', TIMEOUT_MS, () => manager.links.get('n'));
  await assertFillsBothWays(manager.links.client('n', 'NodeAccess'), relay, 'server');
});

test(
  '[FLOW3] stalled uploads do not block transfers in both directions',
  { timeout: TIMEOUT_MS },
  async () => {
    await using listener = await listen();
    using channel = channelTo(listener);
    const client = channel.service('NodeAccess');
    // Together they exceed the connection's window.
    void Promise.allSettled(
      Array.from({ length: 10 }, () => client.Forward().write({ data: BULK })),
    );
    const transfer = async (): Promise<void> => {
      const echo = await openEcho(client);
      await echo(BULK);
      await echo(BULK);
    };
    await Promise.all(Array.from({ length: 4 }, transfer));
  },
);

const roundTrip = (session: ClientHttp2Session): Promise<Error | null> =>
  new Promise((resolve) => session.ping(resolve));

async function sessionTo({ address }: { address: string }, identity?: Credentials) {
  const shown = identity && { cert: identity.certificatePem, key: identity.keyPem };
  const session = connect(`https://${address}`, {
    ...shown,
    ca: credentials.rootPem,
    servername: Role.MANAGER,
  });
  await once(session, 'remoteSettings');
  assert.ifError(await roundTrip(session));
  return Object.assign(session, { [Symbol.dispose]: () => session.destroy() });
}

test('[FLOW2] strangers, removed managers and workers keep the default windows', async () => {
  await using listener = await listen();
  const nodes = [
    await cluster.member('removed', Role.MANAGER),
    await cluster.member('w', Role.WORKER),
  ];
  for (const identity of [undefined, ...nodes]) {
    using session = await sessionTo(listener, identity);
    assert.equal(session.remoteSettings.initialWindowSize, DEFAULT_WINDOW);
    assert.equal(session.state.remoteWindowSize, DEFAULT_WINDOW);
  }
});

test('[FLOW2] a connection has the default window while it carries many uploads', async () => {
  await using listener = await listen();
  using session = await sessionTo(listener, credentials);
  const isWide = (): boolean => session.remoteSettings.initialWindowSize !== DEFAULT_WINDOW;
  assert.ok(isWide());
  const headers = {
    ':method': 'POST',
    ':path': '/skein.v1.NodeAccess/Forward',
    'content-type': 'application/grpc',
  };
  const uploads = Array.from({ length: 33 }, () => session.request(headers));
  await until('the window narrows', TIMEOUT_MS, () => !isWide());
  for (const upload of uploads) upload.destroy();
  await until('the window widens', TIMEOUT_MS, isWide);
});

test(
  '[SIL4] a client that sends data stays connected without answering, and a silent one does not',
  { timeout: TIMEOUT_MS },
  async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    await using listener = await listen();
    using relay = await HoldingRelay.to(listener.port);
    using channel = channelTo(relay).withTimeouts({
      silence: { checkMs: 1e9, probeMs: Infinity, hostMs: Infinity, processMs: Infinity },
    });
    const client = channel.service('NodeAccess');
    await openEcho(client);
    const { signal } = newestSink ?? assert.fail();
    using _ = relay.hold('server');
    for (let minutes = 0; minutes < 4; minutes += 1) {
      const before = newestSink;
      await client.Exec().write({ data: BYTE });
      await until('the data arrives', TIMEOUT_MS, () => newestSink !== before);
      t.mock.timers.tick(60_000);
    }
    assert.equal(signal.aborted, false);
    t.mock.timers.tick(20_000);
    await until('the call ends', TIMEOUT_MS, () => signal.aborted);
  },
);
