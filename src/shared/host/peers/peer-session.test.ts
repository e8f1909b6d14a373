import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:http2';
import { test } from 'node:test';
import { PeerSession } from './peer-session.ts';

test('a short wait for a slow node does not end a longer one', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const http = connect(`http://127.0.0.1:${address.port}`);
  t.after(() => {
    http.destroy();
    server.close();
  });
  await once(http, 'connect');
  const pongs: ((error: null) => void)[] = [];
  t.mock.method(http, 'ping', (pong: (error: null) => void) => pongs.push(pong) > 0);
  const session = new PeerSession(http);

  const [short, long] = [session.answers(1), session.answers(600_000)];
  assert.equal(await short, false);
  assert.equal(pongs.length, 1);
  pongs[0]?.(null);
  assert.equal(await long, true);
});
