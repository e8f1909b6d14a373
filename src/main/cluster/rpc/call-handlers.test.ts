/** Behavior of gRPC's handlers that Skein relies on, and that gRPC does not document. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:http2';
import { test } from 'node:test';
import { until } from '../../../../test/support/until.ts';
import { silentLog } from '../../log.ts';
import { testCluster } from '../ca/testing/identities.ts';
import { Role } from './authorise.ts';
import { frame } from './frames.ts';
import { listenTcp } from './listener.ts';
import type { CallContext } from './live-calls.ts';
import { implement } from './service.ts';

const EMPTY = frame(new Uint8Array());
const HEARTBEAT = '/docker.swarmkit.v1.Dispatcher/Heartbeat';
const SESSION = '/docker.swarmkit.v1.Dispatcher/Session';

const cluster = await testCluster();
const credentials = await cluster.member('m', Role.MANAGER);

async function serve() {
  const signals: AbortSignal[] = [];
  const note = (_requests: unknown, _caller: unknown, { signal }: CallContext): undefined =>
    void signals.push(signal);
  const listener = await listenTcp({
    host: '127.0.0.1',
    port: 0,
    credentials,
    policy: { organization: cluster.organization, isRemoved: () => false },
    log: silentLog,
    services: [
      implement('Dispatcher', {
        Heartbeat: (...call) => note(...call) ?? { period: { seconds: 1, nanos: 0 } },
        Session: note,
      }),
      implement('LogBroker', { PublishLogs: note }),
      implement('NodeAccess', { Exec: note }),
    ],
  });
  const session = connect(`https://${listener.address}`, {
    cert: credentials.certificatePem,
    key: credentials.keyPem,
    ca: credentials.rootPem,
    servername: Role.MANAGER,
  });
  const post = (path: string, body: Uint8Array) =>
    session
      .request({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' })
      .end(body)
      .resume();
  const dispose = (): Promise<void> => {
    session.destroy();
    return listener.stop(0);
  };
  return { signals, post, [Symbol.asyncDispose]: dispose };
}

test('the signal of each kind of call is aborted once the call has succeeded', async () => {
  await using server = await serve();
  const uploads = ['/docker.swarmkit.v1.LogBroker/PublishLogs', '/skein.v1.NodeAccess/Exec'];
  for (const path of [HEARTBEAT, SESSION, ...uploads]) {
    await once(server.post(path, EMPTY), 'close');
    const signal = server.signals.pop() ?? assert.fail(`${path} was not called`);
    await until(`${path} ends`, 60_000, () => signal.aborted);
  }
});

test('a call with no request or with two is refused, and the error names its kind', async () => {
  await using server = await serve();
  for (const [path, kind] of [
    [HEARTBEAT, 'unary'],
    [SESSION, 'server streaming'],
  ] as const) {
    for (const [body, what] of [
      [new Uint8Array(), 'no'],
      [Buffer.concat([EMPTY, EMPTY]), 'a second'],
    ] as const) {
      const [headers] = await once(server.post(path, body), 'response');
      assert.deepEqual(
        [headers['grpc-status'], decodeURI(headers['grpc-message'])],
        ['12', `Received ${what} request message for the ${kind} method ${path}`],
      );
    }
  }
  assert.deepEqual(server.signals, []);
});
