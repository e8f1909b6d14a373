import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:http2';
import { createConnection } from 'node:net';
import { test, type TestContext } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { PEER } from './peer-limits.ts';
import { PeerSession } from './peer-session.ts';

/** A session whose pings are answered only by the test. */
async function slowSession(t: TestContext) {
  const server = createServer((_request, response) => void response.write('data'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  const socket = createConnection(address.port, '127.0.0.1');
  const http = connect('http://peer', { createConnection: () => socket });
  const session = new PeerSession(http, socket);
  const closed = once(socket, 'close');
  t.after(async () => {
    session.destroy();
    server.close();
    // Its timer must be cleared while this test's mock is in place.
    await closed;
  });
  await Promise.all([session.connected, once(http, 'localSettings')]);
  const pongs: ((error: null) => void)[] = [];
  t.mock.method(http, 'ping', (pong: (error: null) => void) => pongs.push(pong) > 0);
  return { session, socket, pongs };
}

test('a short wait for a slow node does not end a longer one', async (t) => {
  const { session, pongs } = await slowSession(t);
  const [short, long] = [session.answers(1), session.answers(600_000)];
  t.mock.timers.tick(1);
  assert.equal(await short, false);
  assert.equal(pongs.length, 1);
  pongs[0]?.(null);
  assert.equal(await long, true);
});

test('[PEER5] data counts as an answer, and a connection without any is closed', async (t) => {
  const { session, socket } = await slowSession(t);
  const answers = session.answers(PEER.silenceMs);
  await once(session.request('/'), 'data');
  t.mock.timers.tick(PEER.silenceMs);
  assert.deepEqual([await answers, session.isCongested], [true, true]);
  for (let checks = 0; checks < 3; checks += 1) {
    t.mock.timers.tick(PEER.checkMs);
    await nextTurn();
  }
  assert.equal(socket.destroyed, true);
});

test('[PEER7] a stream outlasts a silence for as long as it is needed', async (t) => {
  const { session, socket } = await slowSession(t);
  const pass = async (checks: number): Promise<void> => {
    for (let count = 0; count < checks; count += 1) {
      t.mock.timers.tick(PEER.checkMs);
      await nextTurn();
    }
  };
  const [only, replicated] = [session.request('/'), session.request('/')];
  await Promise.all([once(only, 'data'), once(replicated, 'data')]);
  let isNeeded = true;
  session.keep(only, () => isNeeded);
  await Promise.all([once(replicated, 'error'), pass(60)]);
  assert.deepEqual([only.destroyed, session.isOpen], [false, false]);
  await once(session.http.request().end(), 'data');
  t.mock.timers.tick(PEER.silenceMs);
  assert.equal(session.isOpen, true);
  await pass(5);
  assert.equal(socket.destroyed, false);
  isNeeded = false;
  await pass(1);
  assert.equal(socket.destroyed, true);
});

test('[PEER5] an attempt to connect ends, and closes its socket', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval'] });
  const socket = createConnection({ host: 'peer', port: 1, lookup: () => undefined });
  const session = new PeerSession(
    connect('http://peer', { createConnection: () => socket }),
    socket,
  );
  const closed = once(socket, 'close');
  t.mock.timers.tick(PEER.checkMs);
  assert.equal(await session.connected, 'connection timed out');
  assert.equal(socket.destroyed, true);
  // Under the next test's mock, clearing its timer would remove one of that test's.
  await closed;
});
