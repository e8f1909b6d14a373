import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { test } from 'node:test';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { askEngine } from './ask-engine.ts';

/** dockerode takes no signal for this call. */
const inspect = (socketPath: string, timeoutMs = 60_000, signal?: AbortSignal): Promise<unknown> =>
  askEngine(
    { socketPath, timeoutMs, signal, describe: ({ message }) => `cannot inspect: ${message}` },
    (docker) => docker.getImage('web').inspect(),
  );

test('[DOC20] an occasional call carries the version of an old engine', async () => {
  await using engine = await MockEngine.start((_, response) => response.end('{"Id":"a"}'));
  engine.apiVersion = '1.41';
  assert.deepEqual(await inspect(engine.socketPath), { Id: 'a' });
  assert.equal(engine.requests.at(-1), 'GET /v1.41/images/web/json');
});

test('a call fails with the status of an error response, or with a code if the engine is absent', async () => {
  await using engine = await MockEngine.start((_, response) =>
    response.writeHead(409).end('{"message":"in use"}'),
  );
  const refusal = { statusCode: 409, message: 'cannot inspect: in use' };
  await assert.rejects(inspect(engine.socketPath), refusal);
  await assert.rejects(inspect(`${engine.socketPath}.absent`), { code: 'ENOENT' });
});

test('an empty socket path is refused before a client is made', async () => {
  const options = { socketPath: '', timeoutMs: 60_000, describe: String };
  await assert.rejects(
    askEngine(options, () => assert.fail('it has a client')),
    /it has no socket/,
  );
});

test('the time limit covers the body of a response', async () => {
  await using engine = await MockEngine.start((_, response) => response.write('begun'));
  await assert.rejects(inspect(engine.socketPath, 100), {
    code: 'ETIMEDOUT',
    message: 'Docker Engine did not respond within 0.1 s',
  });
});

test('an aborted call closes its connection', async () => {
  const arrived = Promise.withResolvers<ServerResponse>();
  await using engine = await MockEngine.start((_, response) => arrived.resolve(response));
  const stop = new AbortController();
  const asked = inspect(engine.socketPath, 60_000, stop.signal);
  const closed = once(await arrived.promise, 'close');
  stop.abort();
  await assert.rejects(asked, { name: 'AbortError' });
  await closed;
});
