import assert from 'node:assert/strict';
import { randomBytes, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { after, before, describe, test } from 'node:test';
import { freePort } from '../../../../test/support/cluster.ts';
import { type Pebble, pebbleMissing, startPebble } from '../../../../test/support/pebble.ts';
import { Undo } from '../../../../test/support/undo.ts';
import { until } from '../../../../test/support/until.ts';
import { renewalIdOf } from '../../base/x509/sites.ts';
import { renew, setExternalAccount } from './service.ts';
import { managedCertificates } from './stored.ts';
import { readEdgeSupply } from './supply.ts';
import { AcmeProxy, jsonAnswer } from '../../../../test/support/acme-proxy.ts';
import { Bench, DAY } from '../../../../test/support/certificates.ts';
import { RUNS_LONG } from '../../../../test/support/long.ts';

const EXTERNAL = { keyId: 'team', hmacKey: randomBytes(32) };

/** The clusters that answer challenges, by host. Any other host gets 404. */
const answering = new Map<string, Bench>();
const undo = new Undo();
let pebble: Pebble;

async function startAuthority(): Promise<void> {
  const port = await freePort();
  const server = createServer(({ headers, url = '' }, response) => {
    const supply = answering.get(headers.host?.split(':')[0] ?? '')?.store.view(readEdgeSupply);
    response
      .writeHead(supply ? 200 : 404)
      .end(`${url.split('/').at(-1)}.${supply?.acmeThumbprint}`);
  });
  await once(server.listen(port, '127.0.0.1'), 'listening');
  undo.add('close the challenge server', () => server.close().closeAllConnections());
  const externalAccounts = { [EXTERNAL.keyId]: EXTERNAL.hmacKey.toString('base64url') };
  pebble = await startPebble(undo, { challenges: { host: '127.0.0.1', port }, externalAccounts });
}

/** A cluster with one route, which does not lead yet. */
async function site(host: string) {
  const [bench, proxy] = [new Bench(), new AcmeProxy(pebble)];
  await bench.set('acmeDirectory', await proxy.listen());
  await bench.set('acmeCa', readFileSync(pebble.caFile, 'utf8'));
  await setExternalAccount(bench.context, EXTERNAL);
  await bench.route('web', host);
  answering.set(host, bench);
  return {
    bench,
    proxy,
    stored: () => bench.store.view((view) => managedCertificates.get(view, host)) ?? assert.fail(),
    [Symbol.dispose]: () => [bench, proxy].forEach((each) => each[Symbol.dispose]()),
  };
}

describe('with Pebble', { skip: pebbleMissing(), concurrency: true }, () => {
  before(startAuthority);
  after(() => undo[Symbol.dispose]());

  for (const step of ['finalize-order', ...(RUNS_LONG ? ['authZ', 'chalZ', 'certZ'] : [])]) {
    test(`[CRT4] the next leader continues an order that was interrupted at ${step}`, async () => {
      const host = `${step.toLowerCase()}.example.com`;
      using own = await site(host);
      const { bench, proxy } = own;
      const orders: unknown[] = [];
      let terms = 1;
      proxy.handle = async ({ path, forward }) => {
        const answer = await forward();
        if (path === '/order-plz' && answer.status === 201) orders.push(answer.headers.location);
        if (!path.includes(step) || answer.status !== 200 || terms > 1) return answer;
        terms += 1;
        bench.lead();
        return undefined;
      };
      bench.lead();
      const { error, names } = await bench.settled(host);
      assert.deepEqual([error, names, terms, orders.length], ['', [host], 2, 1]);
    });
  }

  test('[CRT5] without a renewal window, a certificate is renewed after two thirds of its lifetime, with a new key', async () => {
    const host = 'renewed.example.com';
    using own = await site(host);
    const { bench, proxy } = own;
    proxy.handle = async ({ path, forward }) => {
      const answer = await forward();
      return path === '/dir'
        ? jsonAnswer(200, { ...JSON.parse(answer.body), renewalInfo: undefined })
        : answer;
    };
    bench.lead();
    const first = await bench.settled(host);
    const { chainPem = '', keyPem } = own.stored().issued ?? {};
    assert.equal(new X509Certificate(chainPem).checkHost(host), host);
    assert.equal(Math.round((first.nextAttemptMs - first.notBeforeMs) / DAY), 60);
    bench.aheadMs = 61 * DAY;
    await bench.settled(host, () => own.stored().issued?.keyPem !== keyPem);
    assert.notEqual(
      bench.store.view(readEdgeSupply).certificates[0]?.chainPem ?? chainPem,
      chainPem,
    );
  });

  test("[CRT5] the authority's renewal window moves the renewal, and the order names what it replaces", async () => {
    const host = 'window.example.com';
    using own = await site(host);
    const { bench, proxy } = own;
    const orders: unknown[] = [];
    proxy.handle = async ({ path, payload, forward }) => {
      const answer = await forward();
      if (path === '/order-plz' && !answer.body.includes('badNonce'))
        orders.push([JSON.parse(payload).replaces, answer.status]);
      return answer;
    };
    const currentId = () => renewalIdOf(own.stored().issued?.chainPem ?? '');
    bench.lead();
    await bench.settled(host);
    const first = own.stored();
    const id = currentId() ?? assert.fail();
    const [start, end] = [new Date(Date.now() + 10 * DAY), new Date(Date.now() + 11 * DAY)];
    await pebble.suggestRenewal(first.issued?.chainPem ?? '', { start, end });
    bench.aheadMs = DAY;
    await bench.settled(
      host,
      ({ nextAttemptMs }) => nextAttemptMs >= +start && nextAttemptMs <= +end,
    );
    assert.ok(proxy.paths.some((path) => path.endsWith(`/renewalInfo/${id}`)));
    bench.aheadMs = 12 * DAY;
    await bench.settled(host, () => currentId() !== id);

    // As after the restore of a backup, the cluster has a certificate that was already replaced.
    await bench.store.update((tx) => managedCertificates.put(tx, assert.fail, first, host));
    await bench.settled(host, () => currentId() !== id);
    assert.deepEqual(orders, [
      [undefined, 201],
      [id, 201],
      [id, 409],
      [undefined, 201],
    ]);
  });

  test("[CRT6] a failed challenge is stored with the authority's reason, and retried after the backoff", async () => {
    const host = 'failing.example.com';
    using own = await site(host);
    const { bench } = own;
    answering.delete(host);
    bench.lead();
    const failed = await bench.settled(host);
    assert.match(failed.error, /failing\.example\.com.* 404 \(unauthorized\)$/);
    assert.equal(failed.nextAttemptMs - failed.failingSinceMs, 60_000);
    answering.set(host, bench);
    bench.aheadMs = 61_000;
    await bench.settled(host, ({ error, notAfterMs }) => error === '' && notAfterMs > 0);
  });

  test('[CRT7] Retry-After holds for the next leader and for "cert renew"', async () => {
    const host = 'limited.example.com';
    using own = await site(host);
    const { bench, proxy } = own;
    const problem = {
      type: 'urn:ietf:params:acme:error:rateLimited',
      detail: 'too many\n\u001B[2Jorders',
    };
    proxy.handle = async ({ path, forward }) =>
      path === '/order-plz' && bench.aheadMs === 0
        ? jsonAnswer(429, problem, { 'retry-after': '7200' })
        : forward();
    bench.lead();
    const failed = await bench.settled(host);
    assert.equal(failed.error, 'too many [2Jorders (rateLimited)');
    assert.equal(failed.nextAttemptMs - failed.failingSinceMs, 7_200_000);
    await assert.rejects(renew(bench.context, host), /accepts no order before/);
    const requests = proxy.paths.length;
    bench.lead();
    await bench.set('acmeEmail', 'ops@example.com');
    await bench.route('other', 'other.test');
    await bench.settled('other.test');
    assert.equal(proxy.paths.length, requests);
    bench.aheadMs = 7_201_000;
    await bench.settled(host, ({ notAfterMs }) => notAfterMs > 0);
  });

  test('[CRT7] Retry-After on an unfinished order is no rate limit', async () => {
    const host = 'unfinished.example.com';
    using own = await site(host);
    const { bench, proxy } = own;
    proxy.handle = async ({ path, forward }) =>
      path.startsWith('/my-order/')
        ? jsonAnswer(200, { status: 'processing' }, { 'retry-after': '86400' })
        : forward();
    bench.lead();
    const failed = await bench.settled(host);
    assert.equal(failed.nextAttemptMs - failed.failingSinceMs, 60_000);
    proxy.handle = ({ forward }) => forward();
    await renew(bench.context, host);
    await bench.settled(host, ({ notAfterMs }) => notAfterMs > 0);
  });

  test('[CRT6] an error names the missing setting, and changing a setting retries at once', async () => {
    const host = 'settings.example.com';
    using own = await site(host);
    const { bench } = own;
    await bench.set('acmeCa', '');
    await setExternalAccount(bench.context, undefined);
    bench.lead();
    assert.match((await bench.settled(host)).error, /not trusted .*--acme-ca-file/);
    await bench.set('acmeCa', readFileSync(pebble.caFile, 'utf8'));
    assert.match((await bench.settled(host)).error, /--acme-eab-file/);
    await setExternalAccount(bench.context, EXTERNAL);
    assert.equal((await bench.settled(host)).error, '');
  });

  test('[CRT4] an order is kept when its certificate cannot be downloaded', async () => {
    const host = 'download.example.com';
    using own = await site(host);
    const { bench, proxy } = own;
    proxy.handle = async ({ path, forward }) =>
      path.includes('certZ') && bench.aheadMs === 0
        ? { status: 200, headers: {}, body: 'x'.repeat(300_000) }
        : forward();
    bench.lead();
    assert.match((await bench.settled(host)).error, /response exceeds 262144 bytes/);
    const { keyPem } = own.stored().order ?? assert.fail();
    bench.aheadMs = 61_000;
    await until(
      'the same order is completed',
      60_000,
      () => own.stored().issued?.keyPem === keyPem,
    );
  });
});
