import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createConnection, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../../../../test/support/until.ts';
import { silentLog } from '../../../log.ts';
import { HttpThread } from './http-thread.ts';

const IDLE_MS = 20;
const WAIT_MS = 60_000;

async function ping(socket: Socket): Promise<void> {
  socket.write('GET /_ping HTTP/1.1\r\nHost: docker\r\n\r\n');
  const [data] = await Promise.race([once(socket, 'data'), once(socket, 'close')]);
  assert.match(String(data), /^HTTP\/1.1 200/);
}

test('[HTTP41] the thread stays while it has a connection, exits when idle, and starts again', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-http-'));
  const path = join(directory.path, 'docker.sock');
  const logged: string[] = [];
  const report = (_: object, text: string): void => void logged.push(text);
  const thread = new HttpThread({
    node: () => ({ role: 'worker', nodeId: 'node' }),
    manager: () => undefined,
    engineSockets: () => [],
    log: { ...silentLog, warn: report, error: report },
    idleMs: IDLE_MS,
  });
  await using _ = { [Symbol.asyncDispose]: () => thread.stop() };
  await using server = createServer({ pauseOnConnect: true }, (socket) =>
    thread.serve(socket, 'cluster'),
  );
  await once(server.listen({ path }), 'listening');

  for (let round = 0; round < 2; round += 1) {
    const socket = createConnection(path);
    await ping(socket);
    await sleep(5 * IDLE_MS);
    await ping(socket);
    socket.destroy();
    await until('the thread exits', WAIT_MS, () => !thread.isStarted);
  }
  assert.deepEqual(logged, []);
});
