/** Requests through the proxy, over both protocols, to tasks on the entry node and on another. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createH2cServer, type ServerHttp2Stream } from 'node:http2';
import { buffer, text } from 'node:stream/consumers';
import { before, describe, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'node:tls';
import { freePort } from '../../../test/support/cluster.ts';
import { PLACES, TestEdge } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { RUNS_LONG } from '../../../test/support/long.ts';
import { type TestCluster, testCluster } from '../../main/cluster/ca/testing/identities.ts';

let cluster: TestCluster;
before(async () => {
  cluster = await testCluster();
});

const DISPOSITION = 'attachment; filename="\u65e5\u672c.txt"';
const FILE_RESPONSE = `HTTP/1.1 200 OK\r\nContent-Length: 1\r\nContent-Disposition: ${DISPOSITION}\r\n\r\nx`;

const options = { timeout: 3 * TIMEOUT_MS };
const named = (name: string) =>
  createServer((request, response) => void text(request).then((body) => response.end(name + body)));

/** The task's side of the first request. */
async function firstRequest(edge: TestEdge) {
  const { promise, resolve } = Promise.withResolvers<[IncomingMessage, ServerResponse]>();
  await edge.task((request, response) => resolve([request, response]));
  return { arrived: promise };
}

for (const [place, version] of PLACES.flatMap((p) => VERSIONS.map((v) => [p, v] as const))) {
  // CI has each place and each version once.
  if (!RUNS_LONG && PLACES.indexOf(place) !== VERSIONS.indexOf(version)) continue;
  describe(`${version} to a task on ${place}`, () => {
    test('[EDG6] passes the request and the response on', options, async () => {
      await using edge = await TestEdge.start(cluster, {
        place,
        route: { path: '/api', stripPath: true },
      });
      await edge.task(({ method, url, headers, socket }, response) => {
        if (url === '/file') {
          socket.end(FILE_RESPONSE);
          return;
        }
        response.setHeader('set-cookie', ['a=1', 'b=2']);
        response.setHeader('x-content-type-options', ['nosniff', 'nosniff']);
        response.writeHead(url === '/same' ? 304 : 201, { 'x-name': 'caf\u00e9' });
        response.end(Buffer.from(JSON.stringify({ method, url, headers })));
      });
      const client = edge.client(version);
      const forged = { 'x-forwarded-for': '192.0.2.1', 'skein-request': '"x"' };
      const {
        status,
        headers,
        text: body,
      } = await client.fetch('/api//x?y=1', { headers: forged });
      assert.deepEqual(
        [status, headers['set-cookie'], headers['x-name']],
        [201, ['a=1', 'b=2'], 'caf\u00e9'],
      );
      assert.deepEqual(JSON.parse(body), {
        method: 'GET',
        url: '/x?y=1',
        headers: {
          host: 'shop.test',
          connection: 'keep-alive',
          'skein-request': '"x"',
          'x-forwarded-for': '127.0.0.1',
          'x-forwarded-proto': 'https',
          'x-forwarded-host': 'shop.test',
          'x-forwarded-prefix': '/api',
        },
      });
      assert.equal((await client.fetch('/api', { method: 'HEAD' })).status, 201);
      assert.equal((await client.fetch('/api/same')).status, 304);
      const disposition = (await client.fetch('/api/file')).headers['content-disposition'] ?? '';
      assert.equal(Buffer.from(disposition, 'latin1').toString(), DISPOSITION);
      assert.equal((await client.fetch('/elsewhere')).status, 404);
    });

    test('[EDG7] streams both ways, and passes large bodies intact', options, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      await edge.task((request, response) => request.pipe(response));
      const { upload, response } = edge.client(version).open('/', { method: 'POST' });
      upload.write('first');
      const { body } = await response;
      await once(body, 'readable');
      assert.equal(String(body.read()), 'first');
      const large = randomBytes(3 << 20);
      upload.end(large);
      assert.ok(large.equals(await buffer(body)));
    });

    test('[EDG7] passes on an empty body whose length was not announced', options, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      edge.targets({ a: await edge.listen(named('a')) });
      assert.equal((await edge.client(version).fetch('/', { method: 'POST' })).text, 'a');
    });

    test('[EDG7] a body that is cut off fails on the other side', options, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      const client = edge.client(version);
      let { arrived } = await firstRequest(edge);
      const download = client.open('/');
      download.upload.end();
      const [, response] = await arrived;
      response.flushHeaders();
      const { body } = await download.response;
      response.write('part', () => response.destroy());
      await assert.rejects(text(body));

      ({ arrived } = await firstRequest(edge));
      const post = client.open('/', { method: 'POST' });
      post.upload.write('part');
      const [request] = await arrived;
      post.upload.destroy(new Error('the user has cancelled'));
      await Promise.all([assert.rejects(text(request)), assert.rejects(post.response)]);
    });

    test('[EDG8] a POST waits for a task, and skips one that refuses', options, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      const client = edge.client(version);
      edge.targets({ dead: await freePort() });
      const held = client.fetch('/', { body: '-held' });
      await client.fetch('/%');
      edge.targets({ gone: await freePort(), b: await edge.listen(named('b')) });
      assert.equal((await held).text, 'b-held');
      for (const body of ['1', '2'])
        assert.equal((await client.fetch('/', { body })).text, `b${body}`);
    });

    test(
      '[EDG8] only a GET is repeated after a task has seen it, and not for ever',
      options,
      async () => {
        await using edge = await TestEdge.start(cluster, { place });
        const seen: string[] = [];
        await edge.task(({ method, url, socket }, response) => {
          seen.push(`${method} ${url}`);
          if (seen.length === 2) response.end('second try');
          else socket.destroy();
        });
        const client = edge.client(version);
        assert.equal((await client.fetch('/once')).text, 'second try');
        assert.equal((await client.fetch('/', { body: 'x' })).status, 502);
        assert.equal((await client.fetch('/', { method: 'DELETE' })).status, 502);
        assert.equal((await client.fetch('/bad')).status, 502);
        assert.equal(seen.join(), 'GET /once,GET /once,POST /,DELETE /,GET /bad,GET /bad,GET /bad');
      },
    );

    test('[EDG9] a task that drains finishes its request and gets no other', options, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      const client = edge.client(version);
      const { arrived } = await firstRequest(edge);
      const slow = client.fetch('/');
      const [, response] = await arrived;
      edge.targets({ b: await edge.listen(named('b')) });
      edge.finish('a');
      assert.equal((await client.fetch('/')).text, 'b');
      assert.equal(edge.hasFinished('a'), false);
      response.end('a');
      assert.equal((await slow).text, 'a');
      await until('the task has finished', TIMEOUT_MS, () => edge.hasFinished('a'));
    });

    test('[EDG9] requests that either side aborts leave nothing to wait for', options, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      await edge.task((request, response) => {
        request.on('error', () => undefined);
        if (request.url === '/odd')
          request.socket.end('HTTP/1.1 999 Odd\r\nContent-Length: 0\r\n\r\n');
        else if (request.url === '/garbage') request.socket.end('not HTTP\r\n\r\n');
        else if (request.url === '/early') response.writeHead(401).end();
        else if (request.url === '/flood') response.write(Buffer.alloc(1 << 20));
      });
      const client = edge.client(version);
      const paths = ['/odd', '/garbage', '/early', '/flood', '/silent'];
      const requests = paths.flatMap((path) =>
        ['GET', 'POST'].flatMap((method) =>
          [0, 20, undefined].map(async (abortMs) => {
            const { upload, response } = client.open(path, { method });
            if (method === 'GET') upload.end();
            else upload.write(Buffer.alloc(300_000));
            const ended = response.then(({ body }) => body.on('error', () => undefined), String);
            await (abortMs === undefined && path !== '/silent' ? ended : sleep(abortMs));
            upload.destroy(new Error('the user has cancelled'));
            await ended;
          }),
        ),
      );
      await Promise.all(requests);
      assert.equal((await client.fetch('/garbage')).status, 502);
      edge.targets({});
      edge.finish('a');
      await until('the task has finished', TIMEOUT_MS, () => edge.hasFinished('a'));
    });

    test('[EDG13] max_body and timeout apply', options, async () => {
      const route = { maxBodyBytes: 10, timeoutMs: 100 };
      await using edge = await TestEdge.start(cluster, { place, route });
      await edge.task((request) => request.on('error', () => undefined).resume());
      const client = edge.client(version);
      const declared = await client.fetch('/', {
        body: 'x'.repeat(11),
        headers: { 'content-length': 11 },
      });
      assert.equal(declared.status, 413);
      const streamed = client.open('/', { method: 'POST' });
      streamed.upload.write('x'.repeat(11));
      assert.equal((await streamed.response).status, 413);
      assert.equal((await client.fetch('/', { body: 'x'.repeat(10) })).status, 504);
    });
  });
}

for (const place of PLACES) {
  test(
    `[EDG6] a WebSocket reaches a task on ${place}, and does not delay its end`,
    options,
    async () => {
      await using edge = await TestEdge.start(cluster, { place });
      const server = await edge.task((request, response) =>
        response.end(`plain ${request.headers.upgrade}`),
      );
      server.on('upgrade', ({ url }, socket, head) => {
        if (url === '/denied') {
          socket.end('HTTP/1.1 403 No\r\nContent-Length: 2\r\n\r\nno');
          return;
        }
        socket.write(
          'HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n',
        );
        socket.write(`Sec-WebSocket-Accept: key\r\n\r\nhello ${head.toString()}`);
        socket.pipe(socket);
      });
      const open = (path: string) => {
        const socket = connect({ ...edge.site, host: '127.0.0.1', servername: 'shop.test' });
        socket.write(
          `GET ${path} HTTP/1.1\r\nHost: shop.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`,
        );
        return socket;
      };
      assert.match(await text(open('/denied')), /^HTTP\/1.1 403 .*\r\n\r\nno$/s);
      const headers = { connection: 'upgrade', upgrade: 'h2c' };
      assert.equal((await edge.client('HTTP/1.1').fetch('/', { headers })).text, 'plain undefined');

      const socket = open('/');
      let received = '';
      socket.on('data', (chunk) => (received += String(chunk)));
      await until('the greeting', TIMEOUT_MS, () => received.endsWith('hello '));
      assert.match(
        received,
        /^HTTP\/1.1 101 .*sec-websocket-accept: key\r\n.*upgrade: websocket\r\n/s,
      );
      edge.targets({});
      edge.finish('a');
      await until('the task has finished', TIMEOUT_MS, () => edge.hasFinished('a'));
      socket.write('echo');
      await until('the echo', TIMEOUT_MS, () => received.endsWith('hello echo'));
      await once(socket.end(), 'close');
    },
  );

  test(`[EDG44] an h2c stream on ${place} may begin late`, options, async () => {
    const limits = { responseMs: 1 };
    await using edge = await TestEdge.start(cluster, { place, limits, route: { h2c: true } });
    const server = createH2cServer((_, response) => setTimeout(() => response.end('late'), 50));
    edge.targets({ a: await edge.listen(server) });
    assert.equal((await edge.client('HTTP/2').fetch('/')).text, 'late');
  });

  test(`[EDG7] h2c to a task on ${place} keeps trailers and empty responses`, options, async () => {
    await using edge = await TestEdge.start(cluster, { place, route: { h2c: true } });
    const server = createH2cServer().on('stream', (stream: ServerHttp2Stream, headers) => {
      if (headers[':path'] === '/error')
        return stream.respond({ 'grpc-status': '5' }, { endStream: true });
      stream.respond(
        { 'x-seen': `${headers[':authority']} ${String(headers['te'])}` },
        { waitForTrailers: true },
      );
      stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).pipe(stream);
    });
    edge.targets({ dead: await freePort(), a: await edge.listen(server) });
    const client = edge.client('HTTP/2');
    const { upload, response } = client.open('/', { method: 'POST' });
    const { headers, body } = await response;
    assert.equal(headers['x-seen'], 'shop.test trailers');
    const trailers = once(body, 'trailers');
    upload.end('message');
    assert.equal(await text(body), 'message');
    assert.equal((await trailers)[0]['grpc-status'], '0');

    const failing = client.open('/error', { method: 'POST' });
    const flags = once(failing.upload, 'response');
    failing.upload.end('message');
    assert.equal((await failing.response).headers['grpc-status'], '5');
    assert.equal((await flags)[1] & 1, 1, 'the headers end the stream');
    assert.equal((await edge.client('HTTP/1.1').fetch('/', { body: 'old' })).text, 'old');
  });
}

test('[EDG9] a node refuses a port that no route names', options, async () => {
  await using edge = await TestEdge.start(cluster, {
    place: 'another node',
    limits: { holdMs: 0 },
  });
  const port = await edge.listen(named('a'));
  const target = { taskId: 'a', serviceId: 's', target: 81, host: '127.0.0.1', port };
  edge.toGateway({ t: 'targets', targets: [target] });
  await until('the node has refused', TIMEOUT_MS, async () => {
    return (await edge.client('HTTP/2').fetch('/')).status === 503;
  });
  const warning = edge.received.find((message) => message.t === 'log');
  assert.equal(warning?.fields.get('service'), 'web');
});

test(
  "[EDG14] an engine's published port is used when its companion cannot be reached",
  options,
  async () => {
    await using edge = await TestEdge.start(cluster);
    const ports = [{ target: 80, published: await edge.listen(named('engine')) }];
    const services = [{ id: 's', ports, tasks: [{ nodeId: 'e', count: 1 }] }];
    for (const peer of ['', `127.0.0.1:${await freePort()}`]) {
      edge.update({ backends: { services, nodes: [{ id: 'e', engine: '127.0.0.1', peer }] } });
      assert.equal((await edge.client('HTTP/2').fetch('/', { body: '!' })).text, 'engine!');
    }
  },
);
