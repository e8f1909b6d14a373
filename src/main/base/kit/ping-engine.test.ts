import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { LOOP_STATUS } from '../../../shared/kit/engine-loop.ts';
import { pingEngine } from './ping-engine.ts';

test('a ping reads the status however it is split, and names every other outcome', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-ping-'));
  const path = join(directory.path, 'engine.sock');
  const ping = async (timeoutMs = 60_000, signal?: AbortSignal) =>
    (await pingEngine(path, timeoutMs, signal))?.reason.replace(` at ${path}`, '');
  assert.equal(await ping(), 'no socket');
  let parts: readonly [string, string] | undefined;
  await using server = createServer((socket) => {
    // The client leaves as soon as it has the status.
    socket
      .on('error', () => undefined)
      .once('data', () => {
        if (parts === undefined) return;
        const [first, rest] = parts;
        socket.write(first);
        void sleep(1).then(() => socket.end(rest));
      });
  });
  await once(server.listen(path), 'listening');
  for (const [response, reason] of [
    ['HTTP/1.1 200 OK\r\n\r\nOK', undefined],
    ['HTTP/1.0 500 Error\r\n\r\n', 'HTTP status 500'],
    [`HTTP/1.1 ${LOOP_STATUS} Loop\r\n\r\n`, 'Skein answers instead of an engine'],
    ['another protocol 200', 'the response is not HTTP'],
    ['HTTP/1.1 20', 'connection reset'],
  ] as const) {
    for (let at = 0; at <= response.length; at += 1) {
      parts = [response.slice(0, at), response.slice(at)];
      assert.equal(await ping(), reason);
    }
  }
  parts = undefined;
  assert.equal(await ping(10), 'no response');
  assert.equal(await ping(60_000, AbortSignal.timeout(10)), 'the ping was cancelled');
});
