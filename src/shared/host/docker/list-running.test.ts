import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import Docker from 'dockerode';
import { listRunning } from './list-running.ts';

const RESPONSES = new Map<string, unknown>([
  [
    '/containers/json',
    ['live', 'ended', 'damaged', 'paused'].map((Id) => ({
      Id,
      State: Id === 'paused' ? 'paused' : 'running',
    })),
  ],
  ['/containers/live/json', { State: { Running: true } }],
  ['/containers/ended/json', { State: { Running: false } }],
]);

test('a container that ended on a full disk does not count as running', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skein-engine-'));
  const socketPath = join(directory, 'engine.sock');
  const server = createServer(({ url = '' }, response) => {
    const body = RESPONSES.get(url.split('?')[0] ?? '');
    response.writeHead(body === undefined ? 500 : 200).end(JSON.stringify(body ?? {}));
  });
  t.after(() => {
    server.close().closeAllConnections();
    rmSync(directory, { recursive: true });
  });
  await once(server.listen(socketPath), 'listening');
  const running = await listRunning(new Docker({ socketPath }), {});
  assert.deepEqual(
    running.map(({ Id }) => Id),
    ['live', 'damaged', 'paused'],
  );
});
