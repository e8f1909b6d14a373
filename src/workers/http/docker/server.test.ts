import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createConnection } from 'node:net';
import { PassThrough } from 'node:stream';
import { text as textOf } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { RUNS_LONG } from '../../../../test/support/long.ts';
import { TEST_SEED } from '../../../../test/support/seed.ts';
import { rawExchange, serveDockerApi } from '../../../../test/support/docker-api.ts';
import { until } from '../../../../test/support/until.ts';
import { openControlSocket } from '../../../main/cli/testing/control-socket.ts';
import { Random } from '../../../shared/kit/random.ts';
import { SharedStoreIndex } from '../../../shared/lanes/store-index.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Route } from './handler.ts';
import { LIMITS } from './limits.ts';
import { parseJson } from './parse-json.ts';
import { Query } from './query.ts';
import { ResponseCache } from './response-cache.ts';
import { json, stream } from './responses.ts';
import { Slots } from './slots.ts';
import { SilentClients } from '../../../../test/support/silent-clients.ts';

const manager = await openControlSocket();
after(() => manager[Symbol.asyncDispose]());

const SPEC = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'busybox' } } };
const get = (path: string, handle: Route['handle']): Route => ({ method: 'GET', path, handle });
const filters = (text: string, accepted?: string[]) =>
  new Query(`filters=${encodeURIComponent(text)}`).filters(accepted);

test('[HTTP7] ping announces the newest version and the role', async () => {
  await using api = await serveDockerApi(manager.path);
  for (const [request, body] of [
    ['GET /_ping', 'OK'],
    ['HEAD /v1.24/_ping', ''],
  ] as const) {
    const { text, headers } = await api.call(request);
    assert.deepEqual(
      [text, headers['api-version'], headers['swarm']],
      [body, '1.52', 'active/manager'],
    );
  }
});

test('[HTTP7] a handler gets the version and the decoded parameters', async () => {
  const routes = [get('/a/{name...}/json', ({ version, param }) => json([version, param('name')]))];
  await using api = await serveDockerApi(manager.path, { routes });
  assert.deepEqual((await api.call('GET /a/x/json')).json, [52, 'x']);
  assert.deepEqual((await api.call('GET /v1.52/a/x/y:1/json')).json, [52, 'x/y:1']);
  assert.equal((await api.call('GET /v1.24/a/%3Cx%3E/json')).text, '[24,"\\u003cx\\u003e"]\n');
});

test('[HTTP7] other versions and unknown paths are refused as Docker refuses them', async () => {
  await using api = await serveDockerApi(manager.path);
  const tooNew = await api.call('GET /v1.53/version');
  assert.deepEqual(
    [tooNew.status, tooNew.json],
    [400, { message: 'client version 1.53 is too new. Maximum supported API version is 1.52' }],
  );
  for (const version of ['1.23', '1', '0.99']) {
    const { status, text } = await api.call(`GET /v${version}/version`);
    assert.equal(status, 400);
    assert.ok(
      text.startsWith(
        `client version ${version} is too old. Minimum supported API version is 1.24`,
      ),
    );
  }
  for (const request of [
    'GET /nothing',
    'PUT /services',
    'GET /services/',
    'GET /v1.41/v1.41/info',
  ]) {
    const { status, text } = await api.call(request);
    assert.deepEqual([status, text], [404, '{"message":"page not found"}\n'], request);
  }
});

test("[HTTP7] gRPC errors keep their text and get Docker's status", async () => {
  const cases = [
    [Code.INVALID_ARGUMENT, 400, 'InvalidArgument'],
    [Code.FAILED_PRECONDITION, 400, 'FailedPrecondition'],
    [Code.NOT_FOUND, 404, 'NotFound'],
    [Code.ALREADY_EXISTS, 409, 'AlreadyExists'],
    [Code.UNKNOWN, 500, 'Unknown'],
    [Code.UNIMPLEMENTED, 501, 'Unimplemented'],
    [Code.UNAVAILABLE, 503, 'Unavailable'],
  ] as const;
  const routes = cases.map(([code, , name]) =>
    get(`/${name}`, () => Promise.reject(new RpcError(code, 'no'))),
  );
  await using api = await serveDockerApi(manager.path, { routes });
  for (const [, status, name] of cases) {
    const answer = await api.call(`GET /${name}`);
    assert.deepEqual(
      [answer.status, answer.json],
      [status, { message: `rpc error: code = ${name} desc = no` }],
    );
  }
});

test('[HTTP8] filters have two spellings', () => {
  for (const text of ['{"name":{"a":true,"b":true}}', '{"name": ["a", "b"]}']) {
    assert.deepEqual(filters(text, ['name']).get('name'), ['a', 'b']);
  }
  assert.deepEqual(new Query('filters={"name":+["a"]}').filters().get('name'), ['a']);
  for (const text of ['', '{}', 'null']) assert.equal(filters(text).has('name'), false);
  for (const text of ['{"name":"a"}', '{"name":[1]}', '{"name":{"a":1}}', '[]', '1', 'nonsense']) {
    assert.throws(() => filters(text), { status: 400 }, text);
  }
  assert.throws(() => filters('{"x":["a"]}', ['name']), {
    status: 400,
    message: "invalid filter 'x'",
  });
  const labels = filters('{"label":["a","b=1=2"]}');
  assert.equal(labels.matchesLabels('label', { a: '', b: '1=2' }), true);
  assert.equal(labels.matchesLabels('label', { a: '', b: '1' }), false);
  assert.equal(filters('{"label":["constructor"]}').matchesLabels('label', {}), false);
});

test('flags and 64-bit integers are read as Docker reads them', () => {
  const query = new Query('a=False&b=0&c=&d=1&e=yes');
  assert.deepEqual(
    ['a', 'b', 'c', 'd', 'e', 'f'].filter((name) => query.flag(name)),
    ['d', 'e'],
  );
  assert.deepEqual(parseJson('[18446744073709551615, 7776000000000000, "[[\\"[["]'), [
    18_446_744_073_709_551_615n,
    7_776_000_000_000_000,
    '[["[[',
  ]);
});

test('[HTTP3] a streamed response waits for its client, and ends with it', async () => {
  let written = 0;
  const ended = Promise.withResolvers<void>();
  async function* chunks(): AsyncGenerator<Uint8Array> {
    try {
      for (; written < 10_000; written += 1) yield Buffer.alloc(65_536);
    } finally {
      ended.resolve();
    }
  }
  await using api = await serveDockerApi(manager.path, {
    routes: [get('/s', () => stream('a/b', chunks()))],
  });
  const response = await api.open('GET /s');
  await api.call('GET /other');
  response.destroy();
  await ended.promise;
  assert.ok(written < 100, `${written} chunks were produced`);
});

test('[HTTP6] a response is reused only while the index stays the same', async () => {
  let index = 1;
  let computed = 0;
  const cache = new ResponseCache(new SharedStoreIndex(), () => Promise.resolve(index));
  const request = new AbortController();
  const ask = (key: string, during?: () => Promise<unknown>) =>
    cache.get({ key, request, needsSoleManager: false }, async () => {
      const response = json((computed += 1));
      await during?.();
      return response;
    });
  assert.equal(await ask('a'), await ask('a'));
  assert.notEqual(await ask('a'), await ask('b'));
  const overtaken = await ask('c', () => ((index = 2), ask('d')));
  assert.notEqual(await ask('c'), overtaken);
  await ask('a');
  assert.equal(computed, 6);
});

test('[HTTP6] a sole manager is not asked for its index, and only its nodes are cached', async () => {
  const shared = new SharedStoreIndex();
  let [isSole, asked] = [true, 0];
  const cache = new ResponseCache(shared, () => {
    shared.publish(5, isSole);
    asked += 1;
    return Promise.resolve(5);
  });
  const lookup = { key: 'nodes', request: new AbortController(), needsSoleManager: true };
  const nodes = () => cache.get(lookup, () => json([]));
  const cached = await nodes();
  assert.equal(await nodes(), cached);
  isSole = false;
  shared.clear();
  assert.equal(new Set([cached, await nodes(), await nodes()]).size, 3);
  assert.equal(asked, 2);
});

test("[HTTP9] requests past a limit get Docker's error shape and change nothing", async () => {
  await using api = await serveDockerApi(manager.path);
  const before = manager.store.appliedIndex;
  const padded = `${JSON.stringify(SPEC)}${' '.repeat(LIMITS.bodyBytes)}`;
  const deep = `{"Name":"web","x":${'['.repeat(100_000)}${']'.repeat(100_000)}}`;
  const alive = { connection: 'keep-alive' };
  const cases = [
    [413, 'POST /services/create', padded, alive],
    [413, 'POST /services/create', padded, { ...alive, 'transfer-encoding': 'chunked' }],
    [431, `POST /services/create?${'a'.repeat(LIMITS.headBytes)}`, SPEC, {}],
    [431, 'POST /services/create', SPEC, { x: 'a'.repeat(LIMITS.headBytes) }],
    [400, 'POST /services/create', deep, {}],
    [400, 'POST /services/create', '', {}],
    [400, 'POST /services/create', '{', {}],
    [417, 'POST /services/create', SPEC, { expect: 'x' }],
    [400, 'GET /services/%zz', undefined, {}],
  ] as const;
  for (const [status, request, body, headers] of cases) {
    const answer = await api.call(request, body, headers);
    assert.deepEqual([answer.status, typeof answer.json.message], [status, 'string'], answer.text);
  }
  assert.match(
    await rawExchange(api.path, 'not HTTP\r\n\r\n'),
    /^HTTP\/1.1 400 [^]*\r\n\r\n\{"message":/,
  );
  const cut = `POST /services/create HTTP/1.1\r\nContent-Length: 999\r\n\r\n${JSON.stringify(SPEC)}`;
  assert.match(await rawExchange(api.path, cut, true), /^HTTP\/1.1 400 /);
  assert.equal(manager.store.appliedIndex, before);
  const trailing = await rawExchange(api.path, 'GET /services HTTP/1.1\r\n\r\nnot HTTP\r\n\r\n');
  assert.match(trailing, /^HTTP\/1.1 200 [^]*\[\]\nHTTP\/1.1 400 /);
  assert.equal((await api.call(`GET /services?${'a'.repeat(LIMITS.headBytes / 2)}`)).status, 200);
});

test('[HTTP9] silent connections to a read-only socket make room for a request', async () => {
  await using api = await serveDockerApi(manager.path, { readOnly: true });
  using silent = await SilentClients.open(LIMITS.connections + 10, { path: api.path });
  assert.equal((await api.call('GET /_ping')).status, 200);
  await silent.untilAtMost(LIMITS.connections);
});

test('[HTTP9] connections past the limit get 503 until one closes', async () => {
  await using api = await serveDockerApi(manager.path);
  using open = new DisposableStack();
  for (let count = 0; count < LIMITS.connections; count += 1) {
    await once(
      open.adopt(createConnection(api.path), (socket) => socket.destroy()),
      'connect',
    );
  }
  assert.match(
    await textOf(createConnection(api.path)),
    /^HTTP\/1.1 503 [^]*1024 are open already/,
  );
  open.dispose();
  await until(
    'the socket serves again',
    10_000,
    async () => (await api.call('GET /_ping')).status === 200,
  );
});

const pipelined = (count: number): string => 'GET /a HTTP/1.1\r\n\r\n'.repeat(count);

test('[HTTP17] pipelined requests are served one at a time, also after the client closed its side', async () => {
  let running = 0;
  const handle: Route['handle'] = async () => {
    running += 1;
    await delay(5);
    return json(running--);
  };
  await using api = await serveDockerApi(manager.path, { routes: [get('/a', handle)] });
  const responses = await rawExchange(api.path, pipelined(LIMITS.pipelined + 1), true);
  assert.deepEqual(responses.match(/^\d+$/gm), Array(LIMITS.pipelined + 1).fill('1'));
  assert.equal(await rawExchange(api.path, pipelined(LIMITS.pipelined + 2)), '');
});

test('[HTTP17] an idle stream ends when a client that had closed its side disconnects', async () => {
  const ended = Promise.withResolvers<unknown>();
  const handle: Route['handle'] = ({ signal }) => {
    ended.resolve(once(signal, 'abort'));
    return stream('a/b', new PassThrough({ signal }));
  };
  await using api = await serveDockerApi(manager.path, { routes: [get('/a', handle)] });
  const socket = createConnection(api.path).end(pipelined(1));
  await once(socket, 'data');
  await api.call('GET /other');
  socket.destroy();
  await ended.promise;
});

test('[HTTP18] unread responses are bounded, and small ones are still served', async () => {
  const bytes = new ArrayBuffer(LIMITS.unreadBytes / 8);
  const large = get('/large', () => ({ status: 200, headers: {}, body: new Uint8Array(bytes) }));
  const routes = [large, get('/small', () => json(1))];
  await using api = await serveDockerApi(manager.path, { routes });
  const unread = await Promise.all(Array.from({ length: 8 }, () => api.open('GET /large')));
  assert.match((await api.call('GET /large')).json.message, /have yet to read/);
  assert.equal((await api.call('GET /small')).json, 1);
  for (const response of unread) response.destroy();
  await until('there is room', 10_000, async () => (await api.call('GET /large')).status === 200);
});

test('[HTTP18] reads wait for a slot, which neither a failure nor a disconnect loses', async () => {
  const slots = new Slots(1);
  const [stays, leaves] = [new AbortController(), new AbortController()];
  const first = Promise.withResolvers<void>();
  const started: string[] = [];
  const results = Promise.allSettled([
    slots.run(() => first.promise, stays.signal),
    slots.run(() => started.push('gone'), leaves.signal),
    slots.run(() => started.push('next'), stays.signal),
  ]);
  await delay(0);
  assert.equal(started.length, 0);
  leaves.abort();
  first.reject(new Error('no leader'));
  await results;
  await slots.run(() => started.push('later'), stays.signal);
  assert.deepEqual(started, ['next', 'later']);
});

const seed = TEST_SEED;

test(`[HTTP9] mutated requests succeed, or fail and change nothing (SEED=${seed})`, async () => {
  await using own = await openControlSocket();
  await using api = await serveDockerApi(own.path);
  const random = new Random(seed);
  const pick = (list: readonly string[]): string => list[random.below(list.length)] ?? '';
  const mutate = (text: string): string => {
    const at = random.below(text.length + 1);
    const junk = [
      '',
      '"',
      '{',
      ']',
      '%',
      '%00',
      '/../',
      '\r\n',
      '\0',
      '-1',
      '1e999',
      'null',
      '\u00FF',
      '"__proto__":{},',
    ];
    return `${text.slice(0, at)}${pick(junk)}${text.slice(at + random.below(3))}`;
  };
  const targets = [
    'POST /v1.41/services/create',
    'POST /services/web/update?version=2&rollback=',
    'POST /secrets/create',
    'POST /configs/create',
    'POST /networks/create',
    'GET /tasks?filters={"service":["web"],"label":{"a=b":true}}',
    'GET /v1.24/networks?filters={"name":["w"]}',
  ];
  const valid = JSON.stringify({
    ...SPEC,
    Data: 'eA==',
    Driver: undefined,
    Mode: { Replicated: { Replicas: 2 } },
  });
  const statuses = new Set<string>();
  for (let round = 0; round < (RUNS_LONG ? 400 : 150); round += 1) {
    const named = valid.replace('web', `web${round === 0 ? '' : round}`);
    const body = random.below(3) === 0 ? named : mutate(named);
    const head = `${pick(targets)} HTTP/1.1\r\nContent-Type: application/json\r\n`;
    const end = `Connection: close\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n`;
    const request = `${random.below(2) === 0 ? head : `${mutate(head.trim())}\r\n`}${end}${body}`;
    const before = own.store.appliedIndex;
    const response = await rawExchange(api.path, request);
    const status = /^HTTP\/1.1 (\d+)/.exec(response)?.[1] ?? assert.fail(JSON.stringify(request));
    statuses.add(status);
    if (status < '400') continue;
    assert.match(response, /\r\n\r\n(?:\{"message":".+"\}|client version .+)\n/, request);
    assert.equal(own.store.appliedIndex, before, request);
  }
  assert.ok(statuses.isSupersetOf(new Set(['201', '400', '404'])), [...statuses].join());
});
