import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { pauseContainer } from './pause-guard.ts';

const BUSY = 'OCI runtime pause failed: unable to freeze';

async function pause(
  cause: string,
  failures: number,
  signal = new AbortController().signal,
): Promise<boolean> {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-pause-'));
  const socket = join(directory.path, 'engine');
  let calls = 0;
  await using engine = createServer(({ url }, response) => {
    if (url === '/_ping') return void response.end('OK');
    calls += 1;
    if (calls > failures) response.writeHead(204).end();
    else
      response
        .writeHead(500)
        .end(JSON.stringify({ message: `cannot pause container c1: ${cause}` }));
  });
  await once(engine.listen(socket), 'listening');
  return await pauseContainer(socket, 'c1', signal);
}

test('a pause is retried a few times if the container cannot be frozen, unless its time is up', async () => {
  assert.equal(await pause(BUSY, 2), true);
  await assert.rejects(pause(BUSY, Infinity), { message: `cannot pause container c1: ${BUSY}` });
  await assert.rejects(pause(BUSY, 1, AbortSignal.abort()), /unable to freeze/);
  await assert.rejects(pause('no cgroup', 1), /no cgroup/);
});
