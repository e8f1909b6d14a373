import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempDisposable } from 'node:fs/promises';
import { ClientRequest, createServer, type RequestListener } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { rawExchange, serveDockerApi } from '../../../../../test/support/docker-api.ts';
import { MockEngine } from '../../../../../test/support/mock-engine.ts';
import { openControlSocket } from '../../../../main/cli/testing/control-socket.ts';
import { closeGate } from '../../../../shared/host/docker/pause-gate.ts';
import { until } from '../../../../../test/support/until.ts';
import { fieldOf, LocalEngine } from './local-engine.ts';

const manager = await openControlSocket();
after(() => manager[Symbol.asyncDispose]());

const ABOUT = {
  Version: '28.0.0',
  ApiVersion: '1.51',
  MinAPIVersion: '1.44',
  Components: [{ Name: 'Engine' }],
};

const withVersion =
  (handler: RequestListener): RequestListener =>
  (request, response) => {
    if (request.url === '/version') response.end(JSON.stringify(ABOUT));
    else handler(request, response);
  };

const echo = withVersion((request, response) => {
  response.writeHead(201, { 'x-auth': request.headers['x-registry-auth'] ?? '' });
  request.pipe(response);
});

const upgrade = (target: string, body = ''): string =>
  `${target} HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: ${body.length}\r\n\r\n${body}`;

test('[HTTP11] requests reach the engine in a version that it accepts, with any body', async () => {
  await using engine = await MockEngine.start(echo);
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  const body = 'x'.repeat(5 << 20);
  const {
    status,
    headers,
    text: echoed,
  } = await api.call('POST /images/load?q=a%20b', body, { 'x-registry-auth': 'e30=' });
  assert.deepEqual(
    [status, headers['x-auth'], headers['api-version'], echoed === body],
    [201, 'e30=', '1.52', true],
  );
  await api.call('GET /v1.24/containers/json');
  await api.call('DELETE /v1.47/volumes/a%20b');
  await api.call('POST /v1.47/networks/n/connect');
  assert.deepEqual(engine.requests, [
    'GET /version',
    'POST /v1.51/images/load?q=a%20b',
    'GET /v1.44/containers/json',
    'DELETE /v1.47/volumes/a%20b',
    'POST /v1.47/networks/n/connect',
  ]);
});

test('[HTTP11] nothing is written after a complete body, since the engine may have closed', async (t) => {
  await using engine = await MockEngine.start(echo);
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  const end = t.mock.method(ClientRequest.prototype, 'end');
  assert.equal((await api.call('POST /exec/e/resize', '{}')).text, '{}');
  const ended = end.mock.calls.map((call) => fieldOf(call.this, 'path'));
  assert.deepEqual(ended, ['/exec/e/resize', '/version']);
});

test("[ACC12] commands and file copies wait for a capture's pause", async (t) => {
  await using engine = await MockEngine.start(
    withVersion((_, response) => response.end('{"Id":"c1","ContainerID":"c1","Pid":7}')),
  );
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  const gate = await closeGate(['c1'], t.signal);
  const entries = ['POST /containers/db/exec', 'POST /exec/e/start', 'PUT /containers/db/archive'];
  const calls = entries.map((entry) => api.call(entry, '{}'));
  const arrived = (): string[] => engine.requests.map((each) => each.replace(/\/v1\.\d+/, ''));
  await until(
    'all are resolved',
    10_000,
    () => arrived().filter((each) => each.endsWith('/json')).length === 3,
  );
  await api.call('GET /containers/db/logs');
  assert.deepEqual(
    entries.filter((entry) => arrived().includes(entry)),
    [],
  );
  gate[Symbol.dispose]();
  await Promise.all(calls);
  assert.deepEqual(
    entries.filter((entry) => arrived().includes(entry)),
    entries,
  );
  using _ = await closeGate(['c1'], t.signal);
});

const usage = (Items: unknown, ...[ActiveCount, TotalCount, Reclaimable, TotalSize]: number[]) => ({
  Items,
  ActiveCount,
  TotalCount,
  Reclaimable,
  TotalSize,
});

test('disk usage has the totals of API 1.52, also from an older engine', async () => {
  const lists = {
    LayersSize: 120,
    Images: [
      { Containers: 1, Size: 100, SharedSize: 30 },
      { Containers: 0, Size: 50, SharedSize: 30 },
    ],
    Containers: [
      { State: 'running', SizeRw: 5 },
      { State: 'exited', SizeRw: 7 },
      { State: 'created' },
    ],
    Volumes: [{ UsageData: { RefCount: 0, Size: 9 } }, { UsageData: { RefCount: 2, Size: -1 } }],
    BuildCache: null,
  };
  await using engine = await MockEngine.start(
    withVersion((_request, response) => {
      response.setHeader('content-type', 'application/json').end(JSON.stringify(lists));
    }),
  );
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  assert.deepEqual((await api.call('GET /v1.51/system/df')).json, lists);
  assert.deepEqual((await api.call('GET /v1.52/system/df')).json, {
    ...lists,
    ImageUsage: usage(lists.Images, 1, 2, 20, 120),
    ContainerUsage: usage(lists.Containers, 1, 3, 7, 12),
    VolumeUsage: usage(lists.Volumes, 1, 2, 9, 9),
    BuildCacheUsage: usage(null, 0, 0, 0, 0),
  });
});

test('[HTTP11] headers arrive before the body, and a disconnect reaches the engine', async () => {
  const closed = Promise.withResolvers<void>();
  await using engine = await MockEngine.start(
    withVersion((_request, response) => response.on('close', closed.resolve).flushHeaders()),
  );
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  const response = await api.open('POST /containers/c/wait');
  assert.equal(response.statusCode, 200);
  response.destroy();
  await closed.promise;
});

test('[HTTP11] a refusal reaches a client that is still sending its body', async () => {
  await using engine = await MockEngine.start(
    withVersion(({ socket }) =>
      socket.end('HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nno', () => socket.destroy()),
    ),
  );
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  for (let round = 0; round < 5; round += 1) {
    const { status, text: body } = await api.call(
      'PUT /containers/c/archive',
      'x'.repeat(4 << 20),
      { connection: 'keep-alive' },
    );
    assert.deepEqual([status, body], [404, 'no']);
  }
});

test('[HTTP11] a response that the engine breaks off does not look complete', async () => {
  await using engine = await MockEngine.start(
    withVersion((_request, response) => response.write('half')),
  );
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  const response = await api.open('GET /containers/c/export');
  const rejected = assert.rejects(text(response), { code: 'ECONNRESET' });
  await engine.close();
  await rejected;
});

test('[HTTP12] an upgraded connection carries output after the client has closed its input', async () => {
  await using directory = await mkdtempDisposable(join(tmpdir(), 'skein-upgrade-'));
  const socketPath = join(directory.path, 'engine.sock');
  await using server = createServer(echo);
  server.on('upgrade', (request, socket, head) => {
    if (request.url?.includes('missing') === true) {
      socket.end('HTTP/1.1 404 Not Found\r\nContent-Length: 2\r\n\r\nno');
      return;
    }
    void (async () => {
      const body = await text(request);
      socket.write('HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\nfirst ');
      let input = head.toString();
      socket.on('data', (chunk: Buffer) => (input += chunk.toString()));
      socket.on('end', () => socket.end(`${body} ${input}`));
    })();
  });
  await once(server.listen(socketPath), 'listening');
  await using api = await serveDockerApi(manager.path, { engine: socketPath });
  for (const body of ['', '{"Tty":false}']) {
    const response = await rawExchange(
      api.path,
      `${upgrade('POST /exec/e/start', body)}input`,
      true,
    );
    assert.ok(response.startsWith('HTTP/1.1 101 UPGRADED\r\n'), response);
    assert.ok(response.endsWith(`\r\n\r\nfirst ${body} input`), response);
  }
  assert.match(
    await rawExchange(api.path, upgrade('POST /exec/missing/start')),
    /^HTTP\/1.1 404 [^]*\r\n\r\nno$/,
  );
});

test('[HTTP13] without an engine, inspect requests find nothing and others explain why', async () => {
  await using engine = await MockEngine.start(echo);
  await engine.close();
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  for (const path of [
    'containers/web/json',
    'images/a/web/json',
    'networks/web',
    'volumes/web',
    'plugins/web/json',
  ]) {
    assert.equal((await api.call(`GET /${path}`)).status, 404, path);
  }
  const { status, json } = await api.call('GET /containers/json');
  assert.equal(status, 501);
  assert.match(json.message, /^cannot serve GET \/containers\/json: Skein finds no Docker Engine/);
  assert.match(await rawExchange(api.path, upgrade('POST /exec/e/start')), /^HTTP\/1.1 501 /);
  await engine.listen();
  assert.equal((await api.call('GET /containers/json')).status, 201);
});

test("[HTTP14] a socket of Skein's is skipped in the search for the engine", async () => {
  await using engine = await MockEngine.start(echo);
  await using api = await serveDockerApi(manager.path);
  assert.equal(await new LocalEngine(() => [api.path]).about(), undefined);
  assert.deepEqual(await new LocalEngine(() => [api.path, engine.socketPath]).about(), ABOUT);
});

test("[HTTP10] version and info are the engine's, with Skein's API versions and swarm", async () => {
  const info = {
    Name: 'host',
    Images: 3,
    Swarm: { NodeID: 'engine', ControlAvailable: false, Error: 'x' },
  };
  await using engine = await MockEngine.start(
    withVersion((_request, response) => response.end(JSON.stringify(info))),
  );
  await using api = await serveDockerApi(manager.path, { engine: engine.socketPath });
  const { Version, ApiVersion, MinAPIVersion, Components } = (await api.call('GET /version')).json;
  assert.deepEqual([Version, ApiVersion, MinAPIVersion], ['28.0.0', '1.52', '1.24']);
  assert.deepEqual([Components[0].Name, Components[1].Name], ['Engine', 'Skein']);
  const { Name, Images, Swarm } = (await api.call('GET /info')).json;
  assert.deepEqual(
    [Name, Images, Swarm.NodeID, Swarm.ControlAvailable, Swarm.Error],
    ['host', 3, 'manager', true, ''],
  );
});

test('[HTTP10] version and info succeed when the engine hangs or the manager fails', async () => {
  await using engine = await MockEngine.start(() => undefined);
  await using api = await serveDockerApi(join(engine.directory, 'no-manager.sock'), {
    engine: engine.socketPath,
  });
  assert.equal((await api.call('GET /version')).json.ApiVersion, '1.52');
  await engine.close();
  const { status, json } = await api.call('GET /info');
  assert.deepEqual([status, json.OSType], [200, 'linux']);
  assert.match(json.Swarm.Error, /Unavailable/);
  assert.match(json.Warnings[0], /Docker Engine/);
});

test('[HTTP15] a read-only socket passes only listed requests to the engine', async () => {
  await using engine = await MockEngine.start(echo);
  await using api = await serveDockerApi(manager.path, {
    engine: engine.socketPath,
    readOnly: true,
  });
  const refused = {
    403: [
      'POST /services/create',
      'DELETE /networks/n',
      'POST /containers/c/kill',
      'PUT /containers/c/archive',
      'HEAD /containers/c/archive?path=/',
      'GET /containers/c/archive?path=/run/secrets',
      'GET /containers/c/%61rchive?x=/json',
      'GET /containers/c%2Farchive',
      'GET /containers/c/export',
      'GET /containers/c/top',
      'GET /containers/c/attach/ws',
      'GET /images/get?names=a',
      'GET /images/a/json/get',
      'GET /images/search?term=a',
      'GET /plugins/privileges?remote=a',
      'GET /swarm/unlockkey',
    ],
    404: [
      'GET /images/../containers/c/json',
      'GET /volumes/%2e%2e',
      'GET /volumes/..%2Fcontainers%2Fc%2Fexport',
      'GET //containers/c/export',
      'GET /images/get#/json',
      'GET /debug/pprof/heap',
    ],
  };
  for (const [status, requests] of Object.entries(refused)) {
    for (const request of requests)
      assert.equal((await api.call(request)).status, Number(status), request);
  }
  assert.equal(
    (await api.call('GET /containers/json', 'body', { 'content-length': 4 })).status,
    403,
  );
  const asksUpgrade = { connection: 'Upgrade', upgrade: 'websocket' };
  assert.equal((await api.call('GET /containers/c/attach/ws', undefined, asksUpgrade)).status, 403);
  assert.deepEqual(engine.requests, []);
  for (const path of [
    '/containers/json',
    '/containers/c/json',
    '/containers/c/logs',
    '/images/a/b:1/json',
  ]) {
    assert.equal((await api.call(`GET ${path}`, undefined, asksUpgrade)).status, 201, path);
  }
  assert.equal((await api.call('GET /services')).status, 200);
});
