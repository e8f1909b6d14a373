/** The proxy's listeners, its TLS, and its limits on clients. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { constants } from 'node:http2';
import { connect, createServer, type Socket } from 'node:net';
import { before, test } from 'node:test';
import { connect as connectTls } from 'node:tls';
import { TestEdge, type TestEdgeOptions } from '../../../test/support/edge.ts';
import { reported } from '../../../test/support/handover.ts';
import { beginHttp2, resetAfterGoaway } from '../../../test/support/http2-frames.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { type TestCluster, testCluster } from '../../main/cluster/ca/testing/identities.ts';

let cluster: TestCluster;
before(async () => {
  cluster = await testCluster();
});

const options = { timeout: 3 * TIMEOUT_MS };

/** Its task answers with the path, except under /silent. */
async function start(more: TestEdgeOptions = {}): Promise<TestEdge> {
  const edge = await TestEdge.start(cluster, { route: { plainHttp: true }, ...more });
  await edge.task((request, response) => {
    request.on('error', () => undefined);
    if (request.url !== '/silent') response.end(`<${request.url}>`);
  });
  return edge;
}

/** All that comes back until the proxy closes the connection. */
function untilClosed(socket: Socket, sent: string): Promise<string> {
  let received = '';
  socket.on('data', (chunk) => (received += String(chunk)));
  socket.on('error', () => socket.destroy()).write(sent);
  return new Promise((resolve) => void socket.on('close', () => resolve(received)));
}

const plain = async (edge: TestEdge, sent: string): Promise<string> =>
  untilClosed(connect(await edge.port('http'), '127.0.0.1'), sent);

const get = (path: string, more = ''): string =>
  `GET ${path} HTTP/1.1\r\nHost: shop.test\r\n${more}\r\n`;

const secure = ({ site }: TestEdge, servername: string, protocol = 'http/1.1') =>
  connectTls({ ...site, host: '127.0.0.1', servername, ALPNProtocols: [protocol] });

test(
  '[EDG4] an unknown name gets no handshake, and a host of another certificate 421',
  options,
  async () => {
    await using edge = await start();
    await assert.rejects(once(secure(edge, 'unknown.test'), 'secureConnect'), {
      code: /ECONNRESET|ERR_SSL/,
    });
    for (const version of VERSIONS) {
      const client = edge.client(version, 'other.test');
      assert.equal((await client.fetch('/', { headers: { host: 'shop.test' } })).status, 421);
      assert.equal((await client.fetch('/x')).headers.location, 'https://shop.test/x');
    }
  },
);

test(
  '[EDG4] a certificate that cannot be loaded leaves the earlier one in use',
  options,
  async () => {
    await using edge = await start();
    const broken = { name: 'shop.test', hosts: ['shop.test'], chainPem: 'x', keyPem: 'y' };
    edge.update({ certificates: { certificates: [broken] } });
    assert.equal((await edge.client('HTTP/2').fetch('/')).status, 200);
    await assert.rejects(edge.client('HTTP/1.1', 'other.test').fetch('/'));
    assert.ok(edge.received.some((each) => each.t === 'log' && /certificate/.test(each.text)));
  },
);

test(
  '[EDG12] a listener whose port is taken is retried, and closes with the last route',
  options,
  async () => {
    const other = createServer().listen(0, '127.0.0.1');
    await once(other, 'listening');
    const address = other.address();
    const httpPort = typeof address === 'object' && address !== null ? address.port : 0;
    await using edge = await start({ httpPort });
    assert.equal(edge.listeners[0]?.error, 'the port is in use');
    assert.equal((await edge.client('HTTP/2').fetch('/')).status, 200);
    other.close();
    assert.match(await plain(edge, 'GET / HTTP/1.0\r\nHost: shop.test\r\n\r\n'), /<\/>$/);
    edge.update({ table: {} });
    assert.deepEqual(edge.listeners, []);
    await assert.rejects(once(connect(httpPort, '127.0.0.1'), 'connect'), { code: 'ECONNREFUSED' });
  },
);

test('[EDG13] malformed and oversized requests are refused', options, async () => {
  await using edge = await start();
  const head = 'Host: shop.test\r\nConnection: close';
  const cases = [
    [400, 'hello\r\n\r\n'],
    [400, 'GET / HTTP/1.1\r\n\r\n'],
    [400, `GET / HTTP/1.1\r\nHost: other.test\r\n${head}\r\n\r\n`],
    [400, `GET /%zz HTTP/1.1\r\n${head}\r\n\r\n`],
    [
      400,
      `POST / HTTP/1.1\r\n${head}\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n`,
    ],
    [501, `POST / HTTP/1.1\r\n${head}\r\nTransfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n`],
    [431, `GET / HTTP/1.1\r\n${head}\r\nX: ${'x'.repeat(33 << 10)}\r\n\r\n`],
    [404, 'GET / HTTP/1.1\r\nHost: unknown.test\r\nConnection: close\r\n\r\n'],
    [200, `GET / HTTP/1.1\r\n${head}\r\nX: ${'x'.repeat(31 << 10)}\r\n\r\n`],
    [200, `GET http://shop.test/ HTTP/1.1\r\n${head}\r\n\r\n`],
  ] as const;
  for (const [status, request] of cases) {
    assert.equal((await plain(edge, request)).slice(9, 12), String(status), request.slice(0, 99));
  }
  assert.equal(await plain(edge, `CONNECT shop.test:80 HTTP/1.1\r\n${head}\r\n\r\n`), '');
  await untilClosed(connect(edge.site.port, '127.0.0.1'), 'GET / HTTP/1.1\r\n\r\n');
  await untilClosed(secure(edge, 'shop.test', 'h2'), 'this is not the preface of HTTP/2');
  const large = edge.client('HTTP/2').fetch('/', { headers: { x: 'x'.repeat(33 << 10) } });
  assert.equal(
    await large.then(
      ({ status }) => status === 431,
      () => true,
    ),
    true,
    '431 or a reset',
  );
  assert.equal((await edge.client('HTTP/2').fetch('/')).status, 200);
});

test('[EDG13] pipelined requests are answered in order, up to a limit', options, async () => {
  await using edge = await start();
  const answers = await plain(edge, get('/1') + get('/2') + get('/3', 'Connection: close\r\n'));
  assert.deepEqual(answers.match(/<.*?>/g), ['</1>', '</2>', '</3>']);
  assert.equal(await plain(edge, get('/silent').repeat(40)), '');
});

test('[EDG13] clients that stall are disconnected', options, async () => {
  await using edge = await start({ limits: { headersMs: 1000, stallMs: 200 } });
  const post = 'POST /silent HTTP/1.1\r\nHost: shop.test\r\nContent-Length: 9\r\n\r\nx';
  const [headers, body] = await Promise.all([
    plain(edge, 'GET / HTTP/1.1\r\nHost: sho'),
    plain(edge, post),
    plain(edge, ''),
    untilClosed(connect(edge.site.port, '127.0.0.1'), ''),
    untilClosed(secure(edge, 'shop.test'), 'GET /'),
    untilClosed(secure(edge, 'shop.test', 'h2'), 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n'),
  ]);
  assert.match(headers, /^HTTP\/1.1 408/);
  assert.match(body, /^HTTP\/1.1 408/);
});

for (const version of VERSIONS) {
  test(
    `[EDG7] [EDG13] an ${version} client that reads nothing stops the task's output`,
    options,
    async () => {
      await using edge = await start({ limits: { stallMs: 200 } });
      const { promise: closed, resolve } = Promise.withResolvers<number>();
      await edge.task((_request, response) => {
        let mebibytes = 0;
        const write = (): boolean => ((mebibytes += 1), response.write(Buffer.alloc(1 << 20)));
        response.on('drain', write).on('close', () => resolve(mebibytes));
        write();
      });
      const { upload, response } = edge.client(version).open('/');
      upload.end();
      (await response).body.on('error', () => undefined);
      assert.ok((await closed) < 100);
    },
  );
}

test('[EDG13] a connection that is reset after an HTTP/2 error is closed', options, async () => {
  await using edge = await start({ limits: { headersMs: 2000 } });
  const socket = secure(edge, 'shop.test', 'h2').setNoDelay();
  await beginHttp2(socket, 'client');
  resetAfterGoaway(socket, constants.NGHTTP2_INTERNAL_ERROR);
  // A retired proxy reports when it has no connection left.
  edge.handle({ t: 'retire' });
  await reported(edge, 'drained');
});

test('[EDG13] a service whose tasks hang leaves room for the others', options, async () => {
  await using edge = await start({ limits: { requests: 6 } });
  const hanging: ServerResponse[] = [];
  await edge.task((_request, response) => hanging.push(response));
  const client = edge.client('HTTP/2');
  const first = Array.from({ length: 4 }, () => client.fetch('/'));
  await until('four requests hang', TIMEOUT_MS, () => hanging.length === 4);
  assert.equal((await client.fetch('/')).status, 503);
  assert.equal((await edge.client('HTTP/2', 'other.test').fetch('/')).status, 308);
  for (const response of hanging) response.end();
  for (const { status } of await Promise.all(first)) assert.equal(status, 200);
});

test('[EDG13] one address cannot take all connections', options, async () => {
  await using edge = await start({ limits: { connections: 3 } });
  const port = await edge.port('http');
  const idle = [connect(port, '127.0.0.1'), connect(port, '127.0.0.1')];
  await Promise.all(idle.map((socket) => once(socket, 'connect')));
  const request = 'GET / HTTP/1.0\r\nHost: shop.test\r\n\r\n';
  assert.equal(await plain(edge, request), '');
  const another = connect({ port, host: '127.0.0.1', localAddress: '127.0.0.2' });
  assert.match(await untilClosed(another, request), /^HTTP\/1.1 200/);
  for (const socket of idle) socket.destroy();
});
