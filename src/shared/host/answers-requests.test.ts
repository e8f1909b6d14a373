import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { test, type TestContext } from 'node:test';
import { pageStatus, replyingPorts } from './answers-requests.ts';

async function serve(t: TestContext, reply: (socket: Socket, request: string) => void) {
  const server = createServer((socket) =>
    socket.on('error', () => socket.destroy()).once('data', (data) => reply(socket, String(data))),
  );
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  return address.port;
}

test('[DOC96] an HTTP reply counts with any status, also if it is slow, and no other reply does', async (t) => {
  const http = [
    await serve(t, (socket) => socket.end('HTTP/1.1 500 Internal Server Error\r\n\r\n')),
    await serve(t, (socket) => {
      socket.write('HT');
      setTimeout(() => socket.end('TP/1.0 400 Bad Request\r\n\r\n'), 1000);
    }),
  ];
  const requests: string[] = [];
  const others = await Promise.all(
    ['-ERR unknown command\r\n', 'AMQP\0\0\x09\x01', ''].map((reply) =>
      serve(t, (socket, request) => {
        requests.push(request);
        socket.end(reply);
      }),
    ),
  );
  const silent = await serve(t, (socket) => socket.resume());
  assert.deepEqual(await replyingPorts('127.0.0.1', [silent, ...others, ...http]), http);
  assert.equal(requests.length, others.length);
  assert.doesNotMatch(requests.join(''), /host:|post/i, 'Redis logs these as an attack');
});

test('[DOC96] the request to a routed service names its site', async (t) => {
  const port = await serve(t, (socket, request) =>
    socket.end(request.includes('\r\nHost: shop.test\r\n') ? 'HTTP/1.1 200 OK\r\n\r\n' : ''),
  );
  assert.deepEqual(await replyingPorts('127.0.0.1', [port], 'shop.test'), [port]);
});

test('[SVC151] a page is requested as the proxy would, and only HTTP has a status', async (t) => {
  const page = { host: 'shop.test', path: '/api', scheme: 'https' };
  const expected = 'GET /api HTTP/1.1\r\nHost: shop.test\r\nX-Forwarded-Proto: https\r\n';
  const port = await serve(t, (socket, request) =>
    socket.end(request.startsWith(expected) ? 'HTTP/1.1 503 Busy\r\n\r\n' : '-ERR unknown 200'),
  );
  assert.equal(await pageStatus('127.0.0.1', { ...page, port }), 503);
  assert.equal(await pageStatus('127.0.0.1', { ...page, port, path: '/' }), undefined);
});
