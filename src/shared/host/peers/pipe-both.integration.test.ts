import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { cut } from './pipe-both.ts';

test('[MSH5] a socket that is cut while it sends its end is closed', async (t) => {
  const server = createServer((peer) => peer.on('error', () => undefined).resume());
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(address !== null && typeof address === 'object');
  const socket = connect(address.port, '127.0.0.1');
  await once(socket, 'connect');
  cut(socket.end());
  const [hadError] = await once(socket, 'close');
  assert.equal(hadError, false);
});
