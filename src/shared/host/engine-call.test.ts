import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { callEngine } from './engine-call.ts';

test('a call returns any status, and fails with a code if the engine hangs or is absent', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-engine-'));
  const socket = join(directory.path, 'engine.sock');
  const timeoutMs = 60_000;
  await assert.rejects(callEngine(socket, '/', { timeoutMs }), { code: 'ENOENT' });
  await using server = createServer(({ method, url }, response) => {
    if (url === '/endless') response.write('begun');
    else response.writeHead(409).end(`${method} ${url}`);
  });
  await once(server.listen(socket), 'listening');
  assert.deepEqual(await callEngine(socket, '/a', { method: 'DELETE', timeoutMs }), {
    status: 409,
    body: 'DELETE /a',
  });
  await assert.rejects(callEngine(socket, '/endless', { timeoutMs: 50 }), { code: 'ETIMEDOUT' });
});
