import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { MockEngine } from '../../../../test/support/mock-engine.ts';
import { NEWEST_TESTED_API } from '../../kit/engine-api-version.ts';
import { createContainer, engineClient } from './client.ts';

/** An engine that refuses versions outside its range, as dockerd does. */
async function start(newest: number, oldest: number) {
  const range = { oldest };
  const engine = await MockEngine.start(({ url = '' }, response) => {
    const asked = Number(/^\/v1\.(\d+)\//.exec(url)?.[1]);
    const isTooNew = asked > Number(engine.apiVersion.slice(2));
    const message = `client version 1.${asked} is too ${isTooNew ? 'new' : 'old'}`;
    const isRefused = isTooNew || asked < range.oldest;
    response.statusCode = isRefused ? 400 : 200;
    response.end(JSON.stringify(isRefused ? { message } : { MinAPIVersion: `1.${range.oldest}` }));
  });
  engine.apiVersion = `1.${newest}`;
  return { engine, range, client: engineClient({ socketPath: engine.socketPath }) };
}

test('[DOC20] calls use the lower of both versions, but not less than the engine’s minimum', async () => {
  const tested = NEWEST_TESTED_API;
  for (const [newest, oldest, expected] of [
    [41, 12, 41],
    [tested, 24, tested],
    [tested + 4, 44, tested],
    [tested + 9, tested + 2, tested + 2],
  ] as const) {
    const { engine, client } = await start(newest, oldest);
    await using _ = engine;
    await client.info();
    assert.equal(engine.requests.at(-1), `GET /v1.${expected}/info`);
    assert.equal(await client.apiVersion(), expected);
  }
});

test('[DOC20] many calls share one negotiation', async () => {
  const { engine, client } = await start(41, 12);
  await using _ = engine;
  await Promise.all([client.info(), client.info(), client.apiVersion()]);
  await client.info();
  assert.deepEqual(engine.requests, ['GET /_ping', ...Array(3).fill('GET /v1.41/info')]);
});

test('[DOC20] the version is negotiated again after the engine was away', async () => {
  const { engine, client } = await start(41, 12);
  await using _ = engine;
  await client.info();
  await engine.close();
  await assert.rejects(client.info());
  await assert.rejects(client.apiVersion());
  engine.apiVersion = '1.47';
  await engine.listen();
  assert.equal(await client.apiVersion(), 47);
});

test('[DOC20] an upgrade or downgrade between two calls is noticed and fails no call', async () => {
  const { engine, range, client } = await start(41, 12);
  await using _ = engine;
  await client.info();
  for (const [newest, oldest] of [
    [43, 24],
    [50, 44],
    [41, 12],
  ] as const) {
    engine.apiVersion = `1.${newest}`;
    range.oldest = oldest;
    await client.info();
    assert.equal(await client.apiVersion(), newest);
  }
});

test('[DOC20] a call can be aborted while the negotiation hangs', async () => {
  await using engine = await MockEngine.start(() => undefined);
  engine.apiVersion = `1.${NEWEST_TESTED_API + 1}`;
  const client = engineClient({ socketPath: engine.socketPath });
  const listing = client.listContainers({ abortSignal: AbortSignal.timeout(20) });
  await assert.rejects(listing, { name: 'TimeoutError' });
});

test("a new container's settings are sent in the body only, and its name in the URL only", async () => {
  const body = Promise.withResolvers<string>();
  await using engine = await MockEngine.start((request, response) => {
    body.resolve(text(request));
    response.writeHead(201).end('{"Id":"c1"}');
  });
  const settings = { Image: 'web', Env: ['PASSWORD=secret'] };
  const client = engineClient({ socketPath: engine.socketPath });
  await createContainer(client, { name: 'web.1', ...settings });
  assert.equal(engine.requests.at(-1), 'POST /v1.51/containers/create?name=web.1');
  assert.deepEqual(JSON.parse(await body.promise), settings);
});
