/**
 * Checks that simulated Skein workers are realistic: they must open the same streams and make the
 * same calls as a real worker with containers.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createSecureServer, type ServerHttp2Stream } from 'node:http2';
import { test } from 'node:test';
import { Remotes } from '../../src/main/orchestration/agent/core/remotes.ts';
import { Pace } from '../../src/main/orchestration/dispatcher/pace.ts';
import { realEnv } from '../../src/main/env.ts';
import { REAL_TURNS } from '../../src/main/base/kit/turns.ts';
import { readHello } from '../../src/main/cluster/link/hello.ts';
import { silentLog } from '../../src/main/log.ts';
import { OwnDisk } from '../../src/main/runtime/node/own-disk.ts';
import { WorkerPart } from '../../src/main/runtime/node/worker-part.ts';
import { Channel } from '../../src/main/cluster/rpc/client.ts';
import { frame, FrameReader } from '../../src/main/cluster/rpc/frames.ts';
import type { Method } from '../../src/shared/rpc/service.ts';
import { SERVICES } from '../../src/shared/wire/gen/services.ts';
import { MockEngine } from '../../test/support/mock-engine.ts';
import { until } from '../../test/support/until.ts';
import { newIdentity } from '../support/floor-manager.ts';
import { Tally } from './tally.ts';
import { CrowdWorker } from './worker.ts';

const { Dispatcher, LogBroker, NodeVolumes, Operations } = SERVICES;
const METHODS = Object.values(SERVICES).flatMap((service) => Object.values<Method>(service));
const ANSWERS = new Map<string, object>([
  [Dispatcher.Session.path, { sessionId: 'session' }],
  [Dispatcher.Heartbeat.path, { period: { seconds: 1, nanos: 0 } }],
]);

/**
 * The mock manager sends nothing on these streams, because a worker would execute any message as a
 * command.
 */
const ORDERS = new Set<string>([LogBroker.ListenSubscriptions.path, NodeVolumes.WatchOrders.path]);

const security = await newIdentity();
const { credentials } = security;

/**
 * Starts a mock manager that answers each call with one message. It records each method, with the
 * request of a stream and the hello message of a link.
 */
async function recordingManager(stack: AsyncDisposableStack) {
  const seen = new Set<string>();
  const counts = { heartbeats: 0 };
  const { certificatePem: cert, keyPem: key } = credentials;
  const server = createSecureServer({ cert, key, ALPNCallback: ({ protocols }) => protocols[0] });
  server.on('secureConnection', (socket) => {
    if (stack.disposed) socket.destroy();
    else stack.defer(() => void socket.destroy());
  });
  server.on('unknownProtocol', (socket) => {
    void readHello(socket).then(({ services, ...hello }) =>
      seen.add(`${socket.alpnProtocol} ${JSON.stringify(hello)} ${services.toSorted().join()}`),
    );
  });
  server.on('stream', (stream: ServerHttp2Stream, { ':path': path = '' }) => {
    const method = METHODS.find((each) => each.path === path) ?? assert.fail(path);
    const { request, response, responseStream } = method;
    const reader = new FrameReader();
    stream.on('error', () => stream.destroy());
    stream.on('data', (chunk: Buffer) => {
      const [bytes] = reader.push(chunk);
      if (bytes === undefined || stream.headersSent) return;
      // A session's request describes the host and so differs between the workers: do not compare
      // it.
      const isCompared = responseStream && method !== Dispatcher.Session;
      seen.add(isCompared ? `${path} ${JSON.stringify(request.decode(bytes))}` : path);
      if (method === Dispatcher.Heartbeat) counts.heartbeats += 1;
      const answer = frame(response.encode(response.create(ANSWERS.get(path) ?? {})));
      stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
      if (!responseStream) stream.end(answer);
      else if (!ORDERS.has(path)) stream.write(answer);
    });
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  stack.defer(() => void server.close());
  const bound = server.address();
  assert(typeof bound === 'object' && bound !== null);
  /**
   * Waits two heartbeats, by which time a worker has opened all its streams, and returns the
   * recorded calls.
   */
  const settled = async (): Promise<ReadonlySet<string>> => {
    const wanted = counts.heartbeats + 2;
    await until('two more heartbeats', 60_000, () => counts.heartbeats >= wanted);
    // Ignore `FindManagers`, which a worker calls only while a manager is slow to open the session.
    return seen.difference(new Set([Operations.FindManagers.path]));
  };
  return { address: `127.0.0.1:${bound.port}`, seen, settled };
}

const ENGINE_INFO = {
  ID: 'engine',
  OSType: 'linux',
  Plugins: {},
  Labels: [],
  NCPU: 1,
  MemTotal: 1,
};

const emptyEngine = (): Promise<MockEngine> =>
  MockEngine.start(({ url = '' }, response) => {
    response.setHeader('content-type', 'application/json');
    if (url.includes('/events')) response.flushHeaders();
    else if (url.includes('/info')) response.end(JSON.stringify(ENGINE_INFO));
    else response.end(/\/volumes|\/system\/df/.test(url) ? '{"Volumes":[]}' : '[]');
  });

const ignore = (): Promise<void> => Promise.resolve();

function realWorker(address: string, { directory, socketPath }: MockEngine): WorkerPart {
  const { rootPem } = credentials;
  const loopback = { host: '127.0.0.1', port: 0 };
  return new WorkerPart({
    stateDir: directory,
    hostname: 'real',
    executor: { kind: 'docker', socketPath, pull: 'missing' },
    taskThreads: 1,
    mesh: { publish: [], listen: loopback, edge: { http: [loopback], https: [] } },
    security,
    remotes: new Remotes(),
    joinAddress: address,
    clusterHosts: [],
    taskKey: randomBytes(32),
    disk: new OwnDisk({ stateDir: directory, log: silentLog, onVerdict: () => undefined }),
    isNewNode: true,
    isRemoved: false,
    faults: () => [],
    env: realEnv,
    log: silentLog,
    connect: () => new Channel({ to: 'manager', address, rootPem, identity: credentials }),
    ownManager: () => undefined,
    onNoSession: () => undefined,
    onNode: () => undefined,
    onRootCa: ignore,
    onReady: () => undefined,
    onSocket: () => assert.fail('no task runs'),
  });
}

test('a simulated Skein worker opens the same streams and link as a real one, and sends the same reports', async (t) => {
  await using stack = new AsyncDisposableStack();
  const [ofReal, ofCrowd] = [await recordingManager(stack), await recordingManager(stack)];
  const real = realWorker(ofReal.address, stack.use(await emptyEngine()));
  await real.start();
  stack.defer(() => real.stop());
  const mesh = real.networking.mesh ?? assert.fail('the worker has no mesh');
  // A worker opens more streams for its first container on a network. Mock the bridge, so none is
  // created on this host.
  t.mock.method(mesh.thread, 'bridge', () => Promise.resolve(''));
  await mesh.bridge({ networkId: 'network', gateway: '', subnet: '', tunnel: '', device: '' });

  const simulated = await CrowdWorker.start({
    managers: [ofCrowd.address],
    credentials,
    number: 1,
    like: 'skein',
    report: 'batched',
    returns: 'skein',
    tally: new Tally(),
    pace: new Pace(0, REAL_TURNS),
    onError: assert.ifError,
  });
  stack.defer(() => simulated.stop());
  const opened = await ofCrowd.settled();

  await until('the real worker opens as much', 60_000, () => {
    assert.deepEqual(opened.difference(ofReal.seen), new Set(), 'only the simulated worker has');
    return true;
  });
  const lacking = (await ofReal.settled()).difference(opened);
  assert.deepEqual([...lacking], [], `add to bench/crowd/feeds.ts: ${[...lacking].join('; ')}`);
});
