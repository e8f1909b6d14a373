import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { call } from './calls.ts';
import { engineClient } from './client.ts';

test("a failed mount keeps its server and cause, and loses the volume's other options", async () => {
  const head =
    'failed to mount local volume: mount //nas/a:/var/lib/docker/volumes/a/_data, flags: 0x1, data: ';
  const error = new Error(
    `(HTTP code 500) server error - ${head}pass=a,,b: c,addr=10.0.0.9,user=d: permission denied `,
  );
  await assert.rejects(
    call(() => Promise.reject(Object.assign(error, { statusCode: 500 }))),
    {
      message: `${head}addr=10.0.0.9,********: permission denied`,
    },
  );
});

test('a call whose time is up names the engine', async () => {
  await using engine = await MockEngine.start(() => undefined);
  const docker = engineClient({ socketPath: engine.socketPath });
  await assert.rejects(
    call(() => docker.getVolume('data').inspect({ abortSignal: AbortSignal.timeout(50) })),
    { message: 'Docker Engine did not respond in time' },
  );
  // A signal that has expired before the request throws its own reason.
  await assert.rejects(
    call(() => Promise.reject(new DOMException('aborted', 'TimeoutError'))),
    { message: 'Docker Engine did not respond in time' },
  );
});
