import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { createServer, type Server } from 'node:net';
import { test } from 'node:test';
import { answersRequests } from './answers-requests.ts';

async function isRecognized(server: Server): Promise<boolean> {
  await using listening = server.listen(0, '127.0.0.1');
  await once(listening, 'listening');
  const address = listening.address();
  assert.ok(typeof address === 'object' && address !== null);
  return await answersRequests('127.0.0.1', [address.port]);
}

const replying = (reply: (probe: string) => string): Server =>
  createServer((socket) => socket.once('data', (data) => socket.end(reply(String(data)))));

test('[SVC91] HTTP/2 and FastCGI are request protocols', async () => {
  assert.ok(await isRecognized(createHttp2Server()));
  for (const [start, reply] of [
    ['PRI * HTTP/2.0', '\0\0\0\x04\0\0\0\0\0'],
    ['\x01\x09', '\x01\x0A\0\0\0\0\0\0'],
  ] as const)
    assert.ok(await isRecognized(replying((probe) => (probe.startsWith(start) ? reply : ''))));
});

test('[SVC91] a server that replies in another protocol gets no second probe', async () => {
  for (const reply of ['-ERR unknown command\r\n', 'AMQP\0\0\x09\x01', 'J\0\0\0\n8.4.0', '']) {
    let probes = 0;
    const server = replying(() => {
      probes += 1;
      return reply;
    });
    assert.deepEqual([await isRecognized(server), probes], [false, reply === '' ? 3 : 1]);
  }
});
