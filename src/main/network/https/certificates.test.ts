import assert from 'node:assert/strict';
import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { test } from 'node:test';
import { connect, createServer } from 'node:tls';
import { until } from '../../../../test/support/until.ts';
import { StoredCertificate } from '../../../shared/wire/gen/certificates.ts';
import { Node } from '../../../shared/wire/gen/objects.ts';
import { RouteCertificates } from '../../status/problems/network/route-certificates.ts';
import { newKey } from '../../base/x509/certificates.ts';
import { constrainedRoot, siteCertificate } from '../../base/x509/sites.ts';
import { issueAtMs, withFailure, withRenewalWindow } from './core/schedule.ts';
import { add, remove, renew, root } from './service.ts';
import { issueLocal } from './local-ca.ts';
import { defaultDirectory, orderRefusal } from './settings.ts';
import { readEdgeSupply } from './supply.ts';
import { Bench, DAY } from '../../../../test/support/certificates.ts';

async function pairFor(hosts: readonly string[], days = 90) {
  const valid = { notBeforeMs: Date.now() - 100 * DAY, notAfterMs: Date.now() + days * DAY };
  const [rootKey, keyPem] = [await newKey(), await newKey()];
  const certificatePem = constrainedRoot(rootKey, 'Own CA', ['example.com'], valid);
  const leaf = siteCertificate(keyPem, hosts, valid, { certificatePem, keyPem: rootKey });
  return { chainPem: leaf + certificatePem, keyPem, leaf, certificatePem };
}

const served = (bench: Bench): object =>
  Object.fromEntries(
    bench.store
      .view((view) => readEdgeSupply(view, bench.context.env.nowMs()))
      .certificates.map(({ name, hosts }) => [name, hosts]),
  );

async function problemsOf({ store, context }: Bench): Promise<string[]> {
  const wallMs = context.env.nowMs;
  const { found } = await new RouteCertificates({ store, wallMs }, async () => wallMs()).read();
  return found.map(({ name, cause, reason }) => `${name} ${cause}: ${reason}`);
}

/** Resolves when a client that trusts only the local root has accepted the certificate. */
async function handshake(bench: Bench, host: string): Promise<void> {
  const { chainPem: cert, keyPem: key } = await issueLocal(bench.context, host);
  const ca = await root(bench.context);
  await using server = createServer({ cert, key }, (socket) =>
    socket.on('error', () => socket.destroy()).end(),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const client = connect({ host: '127.0.0.1', port: address.port, servername: host, ca });
  await once(client, 'secureConnect').finally(() => client.destroy());
}

test('[CRT2] the local root is trusted for local names only', async () => {
  using bench = new Bench();
  const [first, second] = await Promise.all([root(bench.context), root(bench.context)]);
  assert.equal(first, second);
  for (const host of ['localhost', 'shop.test', 'a.b.internal', 'nas.home.arpa'])
    await handshake(bench, host);
  await assert.rejects(
    handshake(bench, 'shop.example.com'),
    /permitted subtree violation|unspecified/i,
  );
});

test('[CRT1] each host gets the named, the added or the local certificate', async () => {
  using bench = new Bench();
  await add(bench.context, { name: 'wild', ...(await pairFor(['*.example.com', '*.a.test'])) });
  await add(bench.context, {
    name: 'old',
    ...(await pairFor(['b.example.com', 'c.example.com'], 50)),
  });
  await bench.route(
    'web',
    'b.example.com',
    'c.example.com',
    'x.a.test',
    'y.a.test,tls=local',
    'plain.test,tls=off',
  );
  await bench.route(
    'api',
    'c.example.com/api,tls=OLD',
    '*.other.example',
    'd.example.com,tls=old',
    'e.example.com,tls=none',
  );
  bench.lead();
  await bench.settled('y.a.test');
  assert.deepEqual(served(bench), {
    'user/wild': ['b.example.com', 'x.a.test'],
    'user/old': ['c.example.com'],
    'local/y.a.test': ['y.a.test'],
  });
  assert.deepEqual(await problemsOf(bench), [
    '*.other.example missing: a wildcard certificate cannot be ordered over HTTP',
    'none missing: certificate none has not been added',
    'old missing: certificate old is not valid for d.example.com',
  ]);
});

test('[CRT3] an added certificate is checked, and may be saved in any usual form', async () => {
  using bench = new Bench();
  const good = await pairFor(['a.example.com']);
  const encrypted = createPrivateKey(good.keyPem).export({
    type: 'pkcs8',
    format: 'pem',
    cipher: 'aes-128-cbc',
    passphrase: 'secret',
  });
  for (const [change, reason] of [
    [{ name: 'auto' }, /is not auto, local, off/],
    [{ name: 'a/b' }, /a name has up to 64/],
    [{ chainPem: good.keyPem }, /no certificate in PEM/],
    [{ keyPem: good.leaf }, /no private key/],
    [{ keyPem: encrypted }, /key is encrypted/],
    [{ keyPem: await newKey() }, /does not belong/],
    [{ chainPem: good.leaf.replace('MII', 'AAA') }, /malformed/],
    [{ chainPem: good.chainPem.repeat(40) }, /limited to 32768 bytes/],
    [await pairFor(['a.example.com'], -1), /it expired at/],
  ] as const) {
    await assert.rejects(add(bench.context, { name: 'own', ...good, ...change }), reason);
  }
  const bundle =
    `\uFEFFBag Attributes\n${good.keyPem}${good.certificatePem}${good.leaf}`.replaceAll(
      '\n',
      '\r\n',
    );
  await add(bench.context, { name: 'own', chainPem: bundle, keyPem: bundle });
  await bench.route('web', 'a.example.com,tls=own');
  assert.equal(bench.store.view(readEdgeSupply).certificates[0]?.chainPem, good.chainPem);
  await assert.rejects(remove(bench.context, 'own'), /in use by the routes of a\.example\.com/);
  await assert.rejects(renew(bench.context, 'a.example.com'), /skein cert add own/);
  await assert.rejects(
    add(bench.context, { name: 'own', ...(await pairFor(['b.example.com'])) }),
    /not valid for a\.example\.com/,
  );
  await bench.route('web');
  await remove(bench.context, 'own');
  assert.deepEqual(bench.statuses(), []);
});

test('[CRT8] a certificate outlives its route by 30 days', async () => {
  using bench = new Bench();
  const serial = (): string =>
    new X509Certificate(bench.store.view(readEdgeSupply).certificates[0]?.chainPem ?? '')
      .serialNumber;
  const unused = () => bench.settled('a.test', ({ removeAtMs }) => removeAtMs > 0);
  bench.lead();
  await bench.route('web', 'a.test');
  await bench.settled('a.test');
  const first = serial();
  await bench.route('web');
  assert.equal(Math.round(((await unused()).removeAtMs - Date.now()) / DAY), 30);
  assert.deepEqual(served(bench), {});
  bench.aheadMs = 29 * DAY;
  await bench.route('web', 'a.test', 'b.test');
  await bench.settled('b.test');
  assert.equal(serial(), first);
  await bench.route('web');
  assert.equal(Math.round(((await unused()).removeAtMs - Date.now()) / DAY), 59);
  await bench.settled('b.test', ({ removeAtMs }) => removeAtMs > 0);
  bench.aheadMs = 60 * DAY;
  await until('both are removed', 30_000, () => bench.statuses().length === 0);
});

test('[CRT9] an added certificate is a problem in its last 21 days, if a route uses it', async () => {
  using bench = new Bench();
  await add(bench.context, { name: 'own', ...(await pairFor(['a.example.com'], 22)) });
  bench.aheadMs = 2 * DAY;
  assert.deepEqual(await problemsOf(bench), []);
  await bench.route('web', 'a.example.com');
  assert.match((await problemsOf(bench)).join(), /^own expiring: the certificate expires at/);
  bench.aheadMs = 23 * DAY;
  assert.match((await problemsOf(bench)).join(), /^own expired: /);
  bench.aheadMs = 0;
  assert.deepEqual(await problemsOf(bench), []);
});

test('[CRT10] tests have no default directory, and reserved names never reach it', async () => {
  assert.equal(defaultDirectory(process.env), '');
  assert.equal(defaultDirectory({ SKEIN_DEFAULT_ACME: '0' }), '');
  const settings = { directory: defaultDirectory({}), isDefault: true };
  assert.match(settings.directory, /letsencrypt/);
  const hosts = ['shop.example.com', 'a.example', 'a.invalid', 'intranet', 'myexample.com'];
  assert.deepEqual(
    hosts.filter((host) => orderRefusal(host, settings) === undefined),
    ['myexample.com'],
  );
  using bench = new Bench();
  await bench.route('web', 'shop.example.com');
  bench.lead();
  await bench.settled('shop.example.com');
  assert.match(
    (await problemsOf(bench)).join(),
    /^shop\.example\.com not-issued: .*no ACME directory is set/,
  );
});

test('[CRT6] the backoff grows from a minute to six hours', () => {
  const authority = { directory: 'd', digest: 's' };
  let stored = StoredCertificate.create();
  const minutes = Array.from({ length: 9 }, () => {
    stored = withFailure(stored, { reason: 'no', retryAfterMs: 0 }, authority, 0);
    return issueAtMs(stored, authority) / 60_000;
  });
  assert.deepEqual(minutes, [1, 5, 15, 60, 120, 240, 360, 360, 360]);
  assert.equal(issueAtMs({ ...stored, renewalRequested: true }, authority), 0);
});

test('[CRT5] another directory renews at once, and a window after the expiry is ignored', () => {
  const stored = StoredCertificate.create({
    issued: { directory: 'staging', notAfterMs: 900 },
    renewAtMs: 600,
  });
  assert.equal(issueAtMs(stored, { directory: 'staging', digest: '' }), 600);
  assert.equal(issueAtMs(stored, { directory: 'production', digest: '' }), 0);
  const renewAt = (startMs: number, endMs: number): number =>
    withRenewalWindow(stored, { startMs, endMs, retryAfterMs: 0 }, 0.5, 0).renewAtMs;
  assert.deepEqual([renewAt(100, 200), renewAt(590, 700), renewAt(800, 1000)], [150, 600, 600]);
});

test('[CRT14] entry nodes are selected by their labels, never by what they report', async () => {
  using bench = new Bench();
  const labelled = Node.create({ spec: { annotations: { labels: { edge: 'true' } } } });
  const named = Node.create({ description: { hostname: 'edge' } });
  const entries = (): boolean[] =>
    [labelled, named].map((node) => bench.store.view(readEdgeSupply).isEntry(node));
  assert.deepEqual(entries(), [true, true]);
  await bench.set('entryNodes', 'node.labels.edge==true');
  assert.deepEqual(entries(), [true, false]);
  await bench.set('entryNodes', 'node.hostname==edge');
  assert.deepEqual(entries(), [false, false]);
  await bench.set('trustedProxies', '10.1.2.3/8, ::1');
  assert.deepEqual(bench.store.view(readEdgeSupply).trustedProxies, ['10.0.0.0/8', '::1/128']);
});

test('[CRT16] a root from the future is signed again with its key and name', async () => {
  using bench = new Bench();
  bench.aheadMs = 70 * DAY;
  const early = new X509Certificate(await root(bench.context));
  bench.aheadMs = 0;
  await handshake(bench, 'shop.test');
  const { publicKey, subject } = new X509Certificate(await root(bench.context));
  assert.ok(publicKey.equals(early.publicKey));
  assert.equal(subject, early.subject);
});

test('[CRT16] a certificate that is not valid yet is listed as such', async () => {
  using bench = new Bench();
  await add(bench.context, { name: 'own', ...(await pairFor(['a.example.com'])) });
  await bench.route('web', 'a.example.com');
  bench.aheadMs = -101 * DAY;
  assert.match((await problemsOf(bench)).join(), /^own not-yet-valid: .*a clock is wrong/);
});

test('[CRT17] an added certificate that no route names is replaced before it expires', async () => {
  using bench = new Bench();
  await add(bench.context, { name: 'own', ...(await pairFor(['*.a.test', 'a.example.com'], 10)) });
  await bench.route('web', 'x.a.test', 'named.a.test,tls=own', 'a.example.com');
  bench.lead();
  const all = { 'user/own': ['a.example.com', 'named.a.test', 'x.a.test'] };
  await bench.route('other', 'b.test');
  await bench.settled('b.test');
  await bench.route('other');
  await bench.settled('b.test', ({ removeAtMs }) => removeAtMs > 0);
  assert.deepEqual(served(bench), all);
  bench.aheadMs = 8 * DAY;
  await bench.settled('x.a.test');
  assert.match((await bench.settled('a.example.com')).error, /no ACME directory/);
  assert.deepEqual(served(bench), {
    'user/own': ['a.example.com', 'named.a.test'],
    'local/x.a.test': ['x.a.test'],
  });
  await add(bench.context, { name: 'own', ...(await pairFor(['*.a.test', 'a.example.com'], 50)) });
  assert.deepEqual(served(bench), all);
});
