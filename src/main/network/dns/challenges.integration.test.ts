/** Pebble validates DNS-01 challenges at Knot DNS. */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { AcmeProxy } from '../../../../test/support/acme-proxy.ts';
import { DAY } from '../../../../test/support/certificates.ts';
import { freePort } from '../../../../test/support/cluster.ts';
import {
  DnsBench,
  knotProvider,
  resolved,
  resolverOf,
  ZONE,
} from '../../../../test/support/dns.ts';
import { type Knot, knotMissing, startKnot } from '../../../../test/support/knot.ts';
import { type Pebble, pebbleMissing, startPebble } from '../../../../test/support/pebble.ts';
import { Undo } from '../../../../test/support/undo.ts';
import { StoredDnsProvider } from '../../../shared/wire/gen/dns.ts';
import { readEdgeSupply } from '../https/supply.ts';
import { ChallengeRecord } from './challenges.ts';
import { nameServersOf, propagated } from './propagation.ts';
import { checkedProvider } from './settings.ts';
import { holdProviders } from './stored.ts';

const undo = new Undo();
let knot: Knot;
let pebble: Pebble;
let httpPort: number;

async function cluster(directoryUrl = pebble.directoryUrl): Promise<DnsBench> {
  const bench = new DnsBench();
  await bench.set('acmeDirectory', directoryUrl);
  await bench.set('acmeCa', readFileSync(pebble.caFile, 'utf8'));
  bench.lead();
  return bench;
}

function served({ store }: DnsBench, host: string): X509Certificate {
  const { certificates } = store.view(readEdgeSupply);
  return new X509Certificate(
    certificates.find(({ hosts }) => hosts.includes(host))?.chainPem ?? '',
  );
}

describe('DNS-01', { skip: pebbleMissing() || knotMissing(), concurrency: true }, () => {
  before(async () => {
    const directory = mkdtempSync(join(tmpdir(), 'skein-dns-'));
    undo.add('remove the zone', () => rmSync(directory, { recursive: true }));
    const records = [
      '_acme-challenge TXT theirs',
      '*.matched A 127.0.0.1',
      'aliased A 127.0.0.1',
      '_acme-challenge.aliased CNAME ns',
    ];
    knot = await startKnot({
      directory,
      zone: ZONE,
      address: '127.0.0.1',
      port: await freePort(),
      records,
    });
    httpPort = await freePort();
    pebble = await startPebble(undo, {
      challenges: { host: '127.0.0.1', port: httpPort },
      dnsServer: knot.server,
    });
  });
  after(async () => {
    await knot.stop();
    undo[Symbol.dispose]();
  });

  test('[DNS10] [CRT1] a wildcard and its domain are issued and renewed without any address', async () => {
    const hosts = [`*.${ZONE}`, ZONE] as const;
    using bench = await cluster();
    await bench.provide(knotProvider(knot));
    await bench.route('web', ...hosts);
    for (const host of hosts) assert.equal((await bench.settled(host)).error, '');
    const first = hosts.map((host) => served(bench, host).serialNumber);
    bench.aheadMs = 61 * DAY;
    for (const host of hosts)
      await bench.settled(host, () => !first.includes(served(bench, host).serialNumber));
    assert.equal(served(bench, hosts[0]).checkHost(`any.${ZONE}`), hosts[0]);
    assert.deepEqual(await resolved(knot, `_acme-challenge.${ZONE}`), ['theirs']);
  });

  test('[DNS10] [CRT4] the next leader completes the order and removes its record', async () => {
    using proxy = new AcmeProxy(pebble);
    using bench = await cluster(await proxy.listen());
    const [host, name] = [`*.next.${ZONE}`, `_acme-challenge.next.${ZONE}`];
    let published: string[] | undefined;
    proxy.handle = async ({ path, forward }) => {
      const answer = await forward();
      if (!path.includes('chalZ') || answer.status !== 200 || published) return answer;
      published = await resolved(knot, name);
      bench.lead();
      return undefined;
    };
    await bench.route('web', host);
    assert.match((await bench.settled(host)).error, /cannot be ordered over HTTP/);
    await bench.provide(knotProvider(knot));
    assert.deepEqual((await bench.settled(host)).names, [host]);
    assert.deepEqual([published?.length, await resolved(knot, name)], [1, []]);
  });

  test('[DNS10] HTTP-01 is used under a wildcard record, and after DNS-01 has failed', async () => {
    using bench = await cluster();
    const asked = new Set<string | undefined>();
    await using server = createServer(({ url = '', headers }, response) => {
      asked.add(headers.host?.split(':')[0]);
      response.setHeader('connection', 'close');
      response.end(`${url.split('/').at(-1)}.${bench.store.view(readEdgeSupply).acmeThumbprint}`);
    });
    await once(server.listen(httpPort, '127.0.0.1'), 'listening');
    const [matched, aliased] = [`a.b.matched.${ZONE}`, `aliased.${ZONE}`];
    await bench.provide(knotProvider(knot));
    await bench.route('web', matched, aliased);
    assert.match((await bench.settled(aliased)).error, /cannot publish the TXT record .* CNAME/);
    assert.equal((await bench.settled(matched)).error, '');
    bench.aheadMs = 61_000;
    await bench.settled(aliased, ({ notAfterMs }) => notAfterMs > 0);
    assert.deepEqual(asked, new Set([matched, aliased]));
  });

  test('[DNS7] a restored cluster orders a wildcard only when it is resumed', async () => {
    const host = `*.held.${ZONE}`;
    using bench = await cluster();
    const hold = (held: boolean) =>
      bench.store.update((tx) => holdProviders(tx, bench.context.env.newId, held));
    await bench.provide(knotProvider(knot));
    await hold(true);
    await bench.route('web', host);
    assert.match((await bench.settled(host)).error, /skein dns resume/);
    await hold(false);
    assert.deepEqual((await bench.settled(host)).names, [host]);
  });

  test('[DNS10] the wait lasts until the name servers have the record', async () => {
    using bench = await cluster();
    const { term } = await bench.dns.records();
    const provider = checkedProvider(knotProvider(knot));
    const wait = (signal: AbortSignal) =>
      propagated(provider, `_acme-challenge.late.${ZONE}`, 'value', signal);
    await assert.rejects(wait(AbortSignal.timeout(500)), { name: 'AbortError' });
    const record = new ChallengeRecord(
      StoredDnsProvider.create({ ...knotProvider(knot), provider }),
      term,
      `late.${ZONE}`,
    );
    await Promise.all([wait(term.signal), record.publish('value')]);
    assert.deepEqual(await nameServersOf(ZONE, resolverOf(knot)), ['127.0.0.1']);
  });
});
