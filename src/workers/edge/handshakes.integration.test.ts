/** What comes before a request: the PROXY protocol, and the TLS of load balancers and less usual clients. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { duplexPair } from 'node:stream';
import { text } from 'node:stream/consumers';
import { after, before, test } from 'node:test';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { TestEdge } from '../../../test/support/edge.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';

const host = '127.0.0.1';
const BALANCER = '127.0.0.2';
const HEADER = 'PROXY TCP4 192.0.2.7 10.0.0.1 4711 443\r\n';
const REQUEST = 'GET / HTTP/1.0\r\nHost: shop.test\r\nX-Forwarded-For: 198.51.100.1\r\n\r\n';

let edge: TestEdge;
before(async () => {
  edge = await TestEdge.start(await testCluster());
  await edge.task(({ headers }, response) =>
    response.end(`<${String(headers['x-forwarded-for'])}>`),
  );
  const routes = [
    { host: 'shop.test', plainHttp: true },
    { host: 'other.test', http1Only: true },
    { host: 'new.test' },
    { host: 'plain.test', plainHttp: true },
  ].map((route) => Object.assign(route, { path: '/', serviceId: 's', port: 80 }));
  edge.update({ table: { routes, trustedProxies: [BALANCER], acmeThumbprint: 'key' } });
});
after(() => edge[Symbol.asyncDispose]());

const balancer = () => connect({ host, port: edge.site.port, localAddress: BALANCER });

const ask = (socket: Socket, request = REQUEST): Promise<string> => (
  socket.write(request),
  text(socket)
);

async function secure(options: ConnectionOptions) {
  const socket = connectTls({ ...edge.site, host, servername: 'shop.test', ...options });
  await once(socket, 'secureConnect');
  return socket;
}

async function protocolOf(options: ConnectionOptions) {
  const socket = await secure({ ALPNProtocols: ['h2', 'http/1.1'], ...options });
  return socket.destroy().alpnProtocol;
}

test('[EDG25] a resumed TLS 1.2 session is served, and keeps to HTTP/1.1 if its host does', async () => {
  const options = { maxVersion: 'TLSv1.2', servername: 'other.test' } as const;
  const first = await secure(options);
  const session = first.getSession();
  assert.match(await ask(first), /^HTTP\/1.1 421/);
  const second = await secure({ ...options, session, ALPNProtocols: ['h2', 'http/1.1'] });
  assert.ok(second.isSessionReused());
  assert.match(await ask(second, REQUEST.replace('shop', 'other')), /^HTTP\/1.1 200/);
});

test('[EDG25] the protocol is chosen by the host, also after a HelloRetryRequest', async () => {
  for (const ecdhCurve of ['P-521:X25519', 'P-384', 'X25519']) {
    assert.equal(await protocolOf({ ecdhCurve }), 'h2', ecdhCurve);
    assert.equal(await protocolOf({ ecdhCurve, servername: 'other.test' }), 'http/1.1');
  }
});

test('[EDG4] the fallback certificate serves clients without a name, and hosts without a certificate', async () => {
  for (const servername of ['', 'new.test']) {
    await assert.rejects(secure({ servername }), { code: 'DEPTH_ZERO_SELF_SIGNED_CERT' });
    const socket = await secure({ servername, rejectUnauthorized: false });
    const challenge = 'GET /.well-known/acme-challenge/t HTTP/1.0\r\nHost: new.test\r\n\r\n';
    assert.match(await ask(socket, challenge), /\nt\.key$/);
  }
  await assert.rejects(secure({ servername: 'plain.test', rejectUnauthorized: false }));
});

test('[EDG24] the health path answers for any host', async () => {
  for (const header of ['', `Host: ${host}\r\n`, 'Host: other.test\r\n']) {
    const request = `GET /.well-known/skein/health HTTP/1.0\r\n${header}\r\n`;
    assert.match(
      await ask(connect(await edge.port('http'), host), request),
      /^HTTP\/1.1 200.*\nok\n$/s,
    );
  }
});

test('[EDG23] only a trusted proxy can name the client, who is then not trusted', async () => {
  const port = await edge.port('http');
  const from = (localAddress: string): Socket => connect({ host, port, localAddress });
  assert.match(await ask(from(BALANCER), HEADER + REQUEST), /<192.0.2.7>$/);
  assert.match(await ask(from(BALANCER)), /<198.51.100.1, 127.0.0.2>$/);
  assert.equal(await ask(from(BALANCER), `PROXY nonsense\r\n${REQUEST}`), '');
  assert.match(await ask(from(host), HEADER + REQUEST), /^HTTP\/1.1 400/);
});

test('[EDG23] TLS can follow the header in the same packet or a later one', async () => {
  const [client, relay] = duplexPair();
  relay.once('data', (hello: Buffer) => {
    const node = balancer();
    node.write(Buffer.concat([Buffer.from(HEADER), hello]));
    relay.pipe(node).pipe(relay);
  });
  assert.match(await ask(await secure({ socket: client })), /<192.0.2.7>$/);
  const plain = balancer();
  await new Promise((resolve) => void plain.write(HEADER, resolve));
  const socket = await secure({ socket: plain, ALPNProtocols: ['h2'] });
  const session = connectHttp2('https://shop.test', { createConnection: () => socket });
  assert.equal(await text(session.request({ ':path': '/' })), '<192.0.2.7>');
  session.destroy();
});
