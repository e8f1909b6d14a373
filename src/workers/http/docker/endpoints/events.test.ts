import assert from 'node:assert/strict';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createInterface } from 'node:readline';
import { test, type TestContext } from 'node:test';
import { serveDockerApi } from '../../../../../test/support/docker-api.ts';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { until } from '../../../../../test/support/until.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { LIMITS } from '../limits.ts';

const engineLine = (name: string, nanos: bigint, scope = 'local'): string =>
  `{"Type":"container","Action":"start","Actor":{"ID":"c","Attributes":{"name":"${name}"}},"scope":"${scope}","time":1,"timeNano":${nanos}}\n`;
const nowNanos = (): bigint => BigInt(Date.now()) * 1_000_000n;
const filters = (value: object): string => `filters=${encodeURIComponent(JSON.stringify(value))}`;
const nameOf = (line: string): string => JSON.parse(line).Actor.Attributes.name;
const namesIn = (text: string): string[] => text.split('\n').filter(Boolean).map(nameOf);

async function setUp(t: TestContext, { past = '', hasEngine = true } = {}) {
  const followers: { query: URLSearchParams; response: ServerResponse }[] = [];
  const engine = await MockEngine.start((request, response) => {
    const { pathname, searchParams: query } = new URL(request.url!, 'http://docker');
    if (pathname === '/version') response.end('{"ApiVersion":"1.51"}');
    else if (query.has('until')) response.end(past);
    else {
      response.flushHeaders();
      followers.push({ query, response });
    }
  });
  const manager = await openControlSocket();
  const api = await serveDockerApi(manager.path, hasEngine ? { engine: engine.socketPath } : {});
  t.after(async () => {
    for (const each of [api, manager, engine]) await each[Symbol.asyncDispose]();
  });
  const create = (name: string) =>
    api.cluster.control.CreateConfig({ spec: { annotations: { name }, data: Buffer.from('x') } });
  const follower = async (index: number) => {
    await until('a request for live events', 60_000, () => followers.length > index);
    return followers[index]!;
  };
  return { api, engine, create, follower };
}

function reader(input: IncomingMessage): () => Promise<string> {
  const lines = createInterface({ input })[Symbol.asyncIterator]();
  input.on('error', () => undefined);
  return async () => nameOf((await lines.next()).value!);
}

test("past events of the cluster and the engine are merged by time, in Docker's format", async (t) => {
  const late = nowNanos() + 10n ** 12n;
  const past =
    engineLine('late', late) + engineLine('early', 5n) + engineLine('repeated', 6n, 'swarm');
  const { api, create } = await setUp(t, { past });
  const { config } = await create('settings');
  const { seconds, nanos } = config!.meta.updatedAt!;
  const time = `${seconds}.${String(nanos).padStart(9, '0')}`;
  const { text } = await api.call(`GET /events?since=0&until=${time}`);
  assert.deepEqual(namesIn(text), ['early', 'settings']);
  assert.equal(
    text.split('\n').at(-2),
    `{"Type":"config","Action":"create","Actor":{"ID":"${config!.id}","Attributes":{"name":"settings"}},` +
      `"scope":"swarm","time":${seconds},"timeNano":${time.replace('.', '')}}`,
  );
});

test('filters select events as in Docker, and the engine is not asked for what it cannot have', async (t) => {
  const { api, engine, create } = await setUp(t);
  await create('app-settings');
  await create('db');
  const end = Date.now() / 1000 + 0.01;
  const names = async (more: object) =>
    namesIn(
      (await api.call(`GET /events?until=${end}&${filters({ type: ['config'], ...more })}`)).text,
    );
  assert.deepEqual(await names({}), ['app-settings', 'db']);
  // The filter also matches the start of an ID. Those are random, but have no hyphen.
  assert.deepEqual(await names({ config: { 'app-': true } }), ['app-settings']);
  assert.deepEqual(await names({ label: ['name=db'], event: ['create'] }), ['db']);
  assert.deepEqual(await names({ event: ['remove'] }), []);
  assert.deepEqual(await names({ scope: ['local'] }), []);
  assert.deepEqual(engine.requests, []);
});

test('live events continue while the engine restarts, and resume after its last complete one', async (t) => {
  const { api, create, follower } = await setUp(t);
  await create('before');
  const response = await api.open('GET /events');
  const next = reader(response);
  const first = await follower(0);
  const nanos = 1_900_000_000_000_000_001n;
  first.response.write(`${engineLine('one', nanos)}{"Type":"cont`);
  assert.equal(await next(), 'one');
  first.response.destroy();
  await create('two');
  assert.equal(await next(), 'two');
  const second = await follower(1);
  assert.equal(second.query.get('since'), '1900000000.000000002');
  second.response.write(engineLine('three', nanos + 1n));
  assert.equal(await next(), 'three');
  response.destroy();
  await until("the engine's stream is closed", 60_000, () => second.response.closed);
});

test('without an engine the cluster has events, and a future `until` ends the response', async (t) => {
  const { api, create } = await setUp(t, { hasEngine: false });
  await create('app');
  const { status, text } = await api.call(`GET /events?since=1&until=${Date.now() / 1000 + 0.2}`);
  assert.deepEqual([status, namesIn(text)], [200, ['app']]);
});

test('invalid times are refused', async (t) => {
  const { api } = await setUp(t);
  const bad = await api.call('GET /events?since=bad');
  assert.deepEqual(
    [bad.status, bad.json.message],
    [500, 'strconv.ParseInt: parsing "bad": invalid syntax'],
  );
  const reversed = await api.call('GET /events?since=2&until=1');
  assert.deepEqual(
    [reversed.status, reversed.json.message],
    [400, '`since` time (2) cannot be after `until` time (1)'],
  );
});

test('read-only sockets leave event streams for the operator', async () => {
  await using manager = await openControlSocket();
  await using full = await serveDockerApi(manager.path);
  await using api = await serveDockerApi(manager.path, { readOnly: true });
  const streams: IncomingMessage[] = [];
  while (streams.length < LIMITS.readOnlyEventStreams) streams.push(await api.open('GET /events'));
  assert.ok(streams.every(({ statusCode }) => statusCode === 200));
  const past = 'GET /events?until=1';
  assert.deepEqual([(await api.call(past)).status, (await full.call(past)).status], [503, 200]);
  for (const each of streams) each.destroy();
  await until('a stream is free', 10_000, async () => (await api.call(past)).status === 200);
});
