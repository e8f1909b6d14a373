/** Route options, from a service's labels through the leader's table to the proxy. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type RequestListener, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { createGunzip, gunzipSync, zstdDecompressSync } from 'node:zlib';
import { hashSync } from 'bcryptjs';
import { PLACES, TestEdge } from '../../../../test/support/edge.ts';
import { VERSIONS } from '../../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../../test/support/mesh.ts';
import { until } from '../../../../test/support/until.ts';
import { type TestCluster, testCluster } from '../../../main/cluster/ca/testing/identities.ts';
import { realEnv } from '../../../main/env.ts';
import { routeTable } from '../../../main/network/https/core/route-table.ts';
import { openMemoryStore } from '../../../main/cluster/store/testing/memory-log.ts';
import { Secret, Service } from '../../../shared/wire/gen/objects.ts';
import { COMPRESSORS_MAX } from './compression.ts';

let cluster: TestCluster;
before(async () => {
  cluster = await testCluster();
});

async function setRoutes(
  edge: TestEdge,
  routes: readonly string[],
  { users = '', trustedProxies = ['192.0.2.200'] } = {},
) {
  const { store } = openMemoryStore(realEnv);
  const labels = Object.fromEntries(routes.map((text, at) => [`com.skein.route.${at}`, text]));
  const service = Service.create({ id: 's', spec: { annotations: { name: 'web', labels } } });
  await store.update((tx) => {
    tx.services.create(service);
    tx.secrets.create(
      Secret.create({
        id: 'u',
        spec: { annotations: { name: 'users' }, data: Buffer.from(users) },
      }),
    );
  });
  edge.update({ table: { ...store.view((view) => routeTable([service], view)), trustedProxies } });
}

const echo: RequestListener = (request, response) =>
  void buffer(request).then((body) =>
    response.end(JSON.stringify({ ...request.headers, body: String(body) })),
  );

const basic = (login: string) => ({
  authorization: `Basic ${Buffer.from(login).toString('base64')}`,
});
const FORGED = { 'remote-user': 'forged', remote_groups: 'forged', 'x-original-url': '/forged' };

test('[OPT1] a route asks for a password, and a new file replaces the old one', async () => {
  await using edge = await TestEdge.start(cluster);
  await edge.task(echo);
  const routes = ['shop.test,auth-basic=users', 'shop.test/open'];
  await setRoutes(edge, routes, { users: `ana:${hashSync('pä:ss', 4).replace('$2b', '$2y')}` });
  for (const client of VERSIONS.map((version) => edge.client(version))) {
    for (const headers of [
      {},
      basic('ana:x'),
      basic('bob:pä:ss'),
      basic('ana'),
      { authorization: 'Basic !' },
    ]) {
      const refused = await client.fetch('/', { headers });
      assert.deepEqual([refused.status, refused.headers['skein-refusal']], [401, 'auth']);
      assert.match(refused.headers['www-authenticate'] ?? '', /^Basic realm=/);
    }
    const { text } = await client.fetch('/', {
      headers: { ...basic('ana:pä:ss'), ...FORGED },
      body: 'order',
    });
    assert.partialDeepStrictEqual(JSON.parse(text), { 'remote-user': 'ana', body: 'order' });
    assert.doesNotMatch(text, /forged|authorization/);
    assert.match((await client.fetch('/open', { headers: FORGED })).text, /^\{(?!.*forged)/);
  }
  const statusOf = async (login: string) =>
    (await edge.client('HTTP/2').fetch('/', { headers: basic(login) })).status;
  const upgrade = { headers: { connection: 'upgrade', upgrade: 'websocket' } };
  assert.equal((await edge.client('HTTP/1.1').fetch('/', upgrade)).status, 401);
  await setRoutes(edge, routes, { users: `ana:${hashSync('new', 4)}` });
  assert.deepEqual([await statusOf('ana:pä:ss'), await statusOf('ana:new')], [401, 200]);
  await setRoutes(edge, routes, { users: 'ana:new' });
  assert.equal(await statusOf('ana:new'), 503);
});

for (const place of [...PLACES, 'a server outside'] as const) {
  test(`[OPT4] forward authentication asks ${place}`, async () => {
    await using edge = await TestEdge.start(cluster, place === 'another node' ? { place } : {});
    let question = {};
    const port = await edge.listen(
      createServer((request, response) => {
        const { url, method, headers } = request;
        if (url !== '/verify?a=1') return echo(request, response);
        question = { method, ...headers };
        if (headers.cookie === 'crash') return void request.socket.destroy();
        if (headers.cookie === 'large') return void response.end(Buffer.alloc(1 << 20));
        if (headers.cookie === undefined)
          response.writeHead(302, {
            location: 'https://login.test/',
            'set-cookie': ['a=1', 'b=2'],
          });
        else
          response.writeHead(202, {
            'remote-user': 'ana',
            'x-team': 'ops',
            'set-cookie': 'session=2',
          });
        return void response.end('page');
      }),
    );
    edge.targets({ a: port });
    const host = place === 'a server outside' ? `127.0.0.1:${port}` : 'web';
    const route = `shop.test/app,strip-path,auth-forward=http://${host}/verify?a=1,auth-header=X-Team`;
    await setRoutes(edge, [route], { trustedProxies: ['127.0.0.1'] });
    const outages = () => edge.received.findLast((message) => message.t === 'outages')?.outages;
    for (const client of VERSIONS.map((version) => edge.client(version))) {
      for (const cookie of ['crash', 'large']) {
        const { status, headers } = await client.fetch('/app', { headers: { cookie } });
        assert.deepEqual(
          [status, headers['skein-refusal'], outages()?.length],
          [503, undefined, 1],
        );
      }
      const { status, text, headers: sent } = await client.fetch('/app');
      assert.deepEqual(
        [status, text, sent.location, sent['set-cookie'], sent['skein-refusal'], outages()],
        [302, 'page', 'https://login.test/', ['a=1', 'b=2'], 'auth', []],
      );
      const headers = {
        ...FORGED,
        cookie: 'session=1',
        'x-team': 'forged',
        'x-forwarded-host': 'open.test',
        'x-forwarded-uri': '/open',
        'x-forwarded-for': '10.0.0.1, 192.0.2.7',
      };
      const passed = await client.fetch('/app/x?y', { headers, body: 'order' });
      assert.partialDeepStrictEqual(question, {
        method: 'GET',
        host,
        cookie: 'session=1',
        'x-forwarded-method': 'POST',
        'x-forwarded-proto': 'https',
        'x-forwarded-host': 'shop.test',
        'x-forwarded-uri': '/app/x?y',
        'x-forwarded-for': '192.0.2.7',
      });
      assert.partialDeepStrictEqual(JSON.parse(passed.text), {
        'remote-user': 'ana',
        'x-team': 'ops',
        body: 'order',
      });
      assert.doesNotMatch(passed.text + JSON.stringify(question), /forged/);
      assert.deepEqual(passed.headers['set-cookie'], ['session=2']);
    }
  });
}

test('[OPT5] allow believes X-Forwarded-For only from a trusted proxy', async () => {
  await using edge = await TestEdge.start(cluster);
  await edge.task(echo);
  const client = edge.client('HTTP/2');
  const statuses = (...chains: string[]) =>
    Promise.all(
      chains.map(
        async (chain) =>
          (await client.fetch('/', { headers: { 'x-forwarded-for': chain } })).status,
      ),
    );
  await setRoutes(edge, ['shop.test,allow=10.0.0.0/8']);
  assert.deepEqual(await statuses('10.0.0.1'), [403]);
  await setRoutes(edge, ['shop.test,allow=10.0.0.0/8,allow=2001:db8::1,allow=127.0.0.1'], {
    trustedProxies: ['127.0.0.1'],
  });
  assert.deepEqual(
    await statuses('10.0.0.1:4711', '[2001:db8::1]:1', '10.0.0.1, 192.0.2.7', '10.0.0.1, x'),
    [200, 200, 403, 403],
  );
});

test('[OPT12] headers are replaced and removed, also on a redirect', async () => {
  await using edge = await TestEdge.start(cluster);
  await edge.task((_, response) => response.writeHead(200, { server: 'x', 'x-a': '0' }).end());
  const options = 'header=Server:,"header=X-A: 1, 2"';
  await setRoutes(edge, [`shop.test,${options}`, `shop.test/old,redirect=other.test,${options}`]);
  for (const path of ['/', '/old']) {
    const { headers } = await edge.client('HTTP/2').fetch(path);
    assert.deepEqual([headers['server'], headers['x-a']], [undefined, '1, 2']);
  }
});

test("[OPT12] a refusal has the route's HSTS header, and no other", async () => {
  await using edge = await TestEdge.start(cluster);
  await edge.task(echo);
  for (const access of ['auth-basic=users', 'allow=10.0.0.1']) {
    const route = `shop.test,${access},header=Strict-Transport-Security:max-age=9,header=X-A:1`;
    await setRoutes(edge, [route], { users: `ana:${hashSync('a', 4)}` });
    const { headers } = await edge.client('HTTP/2').fetch('/');
    assert.deepEqual(
      [headers['strict-transport-security'], headers['x-a']],
      ['max-age=9', undefined],
    );
  }
});

const PAGE = randomBytes(200_000).toString('hex');

for (const version of VERSIONS) {
  const get = (edge: TestEdge, path: string, accepted = 'gzip', more = {}) => {
    const { upload, response } = edge
      .client(version)
      .open(path, { headers: { 'accept-encoding': accepted, ...more } });
    upload.end();
    return response;
  };

  test(`[OPT6] text is compressed as an ${version} client prefers`, async () => {
    await using edge = await TestEdge.start(cluster, { route: { compress: true } });
    await edge.task(({ url = '' }, response) => {
      const asked = Object.fromEntries(new URLSearchParams(url.slice(1)));
      response
        .writeHead(Number(asked['status'] ?? 200), {
          'content-type': 'text/html',
          'content-length': PAGE.length,
          etag: '"1"',
          ...asked,
        })
        .end(PAGE);
    });
    for (const [accepted, decode] of [
      ['gzip, br, zstd', zstdDecompressSync],
      ['zstd;q=0.1, GZIP', gunzipSync],
    ] as const) {
      const { headers, body } = await get(edge, '/?vary=Origin', accepted);
      assert.equal(String(decode(await buffer(body))), PAGE);
      assert.deepEqual([headers.vary, headers.etag], ['Origin, Accept-Encoding', 'W/"1"']);
    }
    for (const etag of ['W/"1"', '"1"']) {
      const { headers } = await get(edge, '/?status=304&vary=Origin', 'gzip', {
        'if-none-match': etag,
      });
      assert.deepEqual([headers.vary, headers.etag], ['Origin, Accept-Encoding', etag]);
    }
    for (const [query = '', accepted] of [
      ['', 'gzip;q=0'],
      ['content-type=text/event-stream'],
      ['content-type=image/png'],
      ['content-encoding=br'],
      ['cache-control=no-transform'],
      ['status=206'],
    ]) {
      assert.equal(
        String(await buffer((await get(edge, `/?${query}`, accepted)).body)),
        PAGE,
        query,
      );
    }
  });

  test(`[OPT6] compression over ${version} streams, waits for the client and has a limit`, async () => {
    await using edge = await TestEdge.start(cluster, { route: { compress: true } });
    const open: ServerResponse[] = [];
    await edge.task((_, response) => {
      open.push(response);
      response.writeHead(200, { 'content-type': 'text/html' }).write('first');
    });
    await setRoutes(edge, ['shop.test,compress'], { trustedProxies: ['127.0.0.1'] });
    const { body } = await get(edge, '/');
    assert.equal(String(await once(body.pipe(createGunzip()), 'data')), 'first');
    body.unpipe();
    const task = open[0] ?? assert.fail();
    const noise = randomBytes(1 << 20);
    let sent = 0;
    while (
      await Promise.race([
        new Promise((done) => task.write(noise, () => done(true))),
        sleep(300, false),
      ])
    ) {
      assert.ok((sent += 1) < 64, 'the task has to wait');
    }
    const encoding = async (host: number) => {
      const response = await get(edge, '/', 'gzip', { 'x-forwarded-for': `192.0.2.${host}` });
      response.body.on('error', () => undefined);
      return response.headers['content-encoding'];
    };
    for (let count = 1; count < 11; count += 1) assert.equal(await encoding(1), 'gzip');
    assert.equal(await encoding(1), undefined, 'one address leaves some for the others');
    for (let count = 11; count < COMPRESSORS_MAX; count += 1)
      assert.equal(await encoding(count), 'gzip');
    assert.equal(await encoding(2), undefined);
    task.destroy();
    await assert.rejects(buffer(body));
    await until('its compressor is free', TIMEOUT_MS, () => encoding(2));
  });
}

for (const place of PLACES) {
  test(`[OPT12] an upgrade by a task on ${place} gets the route's headers and cookies`, async () => {
    await using edge = await TestEdge.start(cluster, { place });
    const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n';
    const task = await edge.task((_, response) => response.setHeader('set-cookie', 'a=1').end());
    task.on('upgrade', (_, socket) => {
      socket.on('error', () => socket.destroy()).end(`HTTP/1.1 101 OK\r\n${upgrade}`);
    });
    await setRoutes(edge, ['shop.test,auth-forward=http://web/,sticky,header=X-A:1']);
    const client = connect({ ...edge.site, host: '127.0.0.1', servername: 'shop.test' });
    client.write(`GET / HTTP/1.1\r\nHost: shop.test\r\n${upgrade}`);
    const head = String(await buffer(client));
    assert.match(head, /^HTTP\/1.1 101 .*x-a: 1\r\nset-cookie: a=1\r\nset-cookie: skein_/s);
    assert.doesNotMatch(head, /skein-tags/);
  });

  test(`[OPT8] a cookie keeps a client on its task on ${place}, until that is gone`, async () => {
    await using edge = await TestEdge.start(cluster, { place, route: { sticky: true } });
    const ports: Record<string, number> = {};
    for (const id of 'abc')
      ports[id] = await edge.listen(createServer((_, response) => response.end(id)));
    const client = edge.client('HTTP/2');
    let cookie = 'other=1';
    for (let round = 0; round < 2; round += 1) {
      edge.targets(ports);
      const first = await client.fetch('/', { headers: { cookie } });
      const [set = ''] = first.headers['set-cookie'] ?? [];
      assert.match(set, /^skein_\w+=\w+; Path=\/; HttpOnly; SameSite=Lax; Secure$/);
      cookie = `other=1; ${set.replace(/;.*/, '')}`;
      for (let count = 0; count < 3; count += 1) {
        const { text, headers } = await client.fetch('/', { headers: { cookie } });
        assert.deepEqual(
          [text, headers['set-cookie'], headers['skein-tags']],
          [first.text, undefined, undefined],
        );
      }
      assert.ok(first.text in ports);
      Reflect.deleteProperty(ports, first.text);
    }
  });
}
