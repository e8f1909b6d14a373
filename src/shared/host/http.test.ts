import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { httpRequest, HttpTimeoutError } from './http.ts';

test('a request returns any status, and ends at its limits or its signal', async (t) => {
  await using server = createServer((request, response) => {
    if (request.url === '/endless') response.write('begun');
    else request.pipe(response.writeHead(302, { location: '/endless' }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert(typeof address === 'object' && address !== null);
  const post = (path: string, options: Partial<Parameters<typeof httpRequest>[2]> = {}) =>
    httpRequest(
      new URL(`http://127.0.0.1:${address.port}${path}`),
      { method: 'POST', headers: {}, body: 'hello' },
      { signal: t.signal, timeoutMs: 60_000, bodyBytesMax: 5, proxyEnv: {}, ...options },
    );
  const { status, headers, body } = await post('/');
  assert.deepEqual([status, headers.location, String(body)], [302, '/endless', 'hello']);
  await assert.rejects(post('/', { bodyBytesMax: 4 }), /the response exceeds 4 bytes/);
  assert.equal((await post('/endless', { bodyBytesMax: 'unread' })).status, 200);
  await assert.rejects(post('/endless', { timeoutMs: 50 }), HttpTimeoutError);
  const signal = AbortSignal.timeout(50);
  await assert.rejects(post('/endless', { signal }), { name: 'TimeoutError' });
});
