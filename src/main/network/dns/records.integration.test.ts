/** Address records at Knot DNS, at a stand-in for Cloudflare and through a program. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { CloudflareStandIn } from '../../../../test/support/cloudflare.ts';
import { freePort } from '../../../../test/support/cluster.ts';
import {
  DnsBench,
  knotProvider,
  resolved,
  resolverOf,
  ZONE,
} from '../../../../test/support/dns.ts';
import { type Knot, knotMissing, startKnot } from '../../../../test/support/knot.ts';
import { until } from '../../../../test/support/until.ts';
import { CreateDnsProviderRequest, type DnsProvider } from '../../../shared/wire/gen/dns.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { dnsProblems } from '../../status/problems/network/dns.ts';
import { holdBackups } from '../../workloads/volumes/backups/hold.ts';
import { adoptHost, removeHost, removeProvider, resumeProviders } from './service.ts';
import { dnsProviders, holdProviders } from './stored.ts';

const { DOWN, UNKNOWN } = NodeStatusState;
const [A, B, V6, FOREIGN] = ['192.0.2.1', '192.0.2.2', '2001:db8::1', '198.51.100.1'];

const directory = mkdtempSync(join(tmpdir(), 'skein-dns-'));
process.env['SKEIN_DNS_PROGRAMS'] = directory;
let knot: Knot;
let port: number;

async function cluster(host: string, provider?: CreateDnsProviderRequest): Promise<DnsBench> {
  const bench = new DnsBench();
  for (const address of [A, B]) await bench.node(address);
  bench.lead();
  if (provider !== undefined) await bench.provide(provider);
  await bench.route('web', `${host},tls=off,dns=managed`);
  return bench;
}

async function problemsOf({ store }: DnsBench): Promise<string> {
  const source = dnsProblems({ store, nowMs: Date.now, security: { identity: { nodeId: A } } });
  return (await source.read()).found.map(({ reason }) => reason).join('\n');
}

const request = (provider: Partial<DnsProvider>, credential: string) =>
  CreateDnsProviderRequest.create({ provider: { zone: ZONE, ...provider }, credential });

after(() => rmSync(directory, { recursive: true }));

describe('address records', { skip: knotMissing(), concurrency: true }, () => {
  before(async () => {
    port = await freePort();
    const records = [
      `* A ${FOREIGN}`,
      `old 3600 A ${FOREIGN}`,
      `old 3600 A ${A}`,
      'old TXT mine',
      'alias CNAME old',
      'sub NS ns',
    ];
    knot = await startKnot({ directory, zone: ZONE, address: '127.0.0.1', port, records });
  });
  after(() => knot.stop());

  test('[DNS2] [DNS4] [DNS11] they follow the nodes, but the last one stays', async () => {
    const host = `*.follow.${ZONE}`;
    using bench = await cluster(host);
    assert.match(await problemsOf(bench), /has no DNS provider/);
    await bench.node(V6);
    await bench.provide(knotProvider(knot));
    await bench.host(host, 'ok', [A, B, V6]);
    assert.deepEqual(await resolved(knot, `a.follow.${ZONE}`), [A, B, V6]);
    await Promise.all([bench.node(A, UNKNOWN), bench.node(B, DOWN), bench.node(V6, DOWN)]);
    await bench.host(host, 'ok', [A]);
    await bench.node(A, DOWN);
    await bench.host(host, 'no-nodes');
    assert.deepEqual(await resolved(knot, `a.follow.${ZONE}`), [A]);
    assert.match(await problemsOf(bench), /no entry node is healthy/);
    await bench.node(B);
    await bench.host(host, 'ok', [B]);
    assert.equal(await problemsOf(bench), '');
  });

  test('[DNS5] a node that flaps stays out, also under a new leader', async () => {
    const host = `flaps.${ZONE}`;
    using bench = await cluster(host, knotProvider(knot));
    for (const state of [DOWN, undefined, DOWN, undefined]) {
      await bench.node(B, state);
      await bench.host(host, 'ok', [A]);
    }
    bench.aheadMs = 61_000;
    bench.lead();
    await bench.host(host, 'ok', [A]);
    bench.aheadMs = 121_000;
    await bench.host(host, 'ok', [A, B]);
  });

  test("[DNS3] [DNS4] others' records are replaced only after an adoption, and removed only on request", async () => {
    const host = `old.${ZONE}`;
    using bench = await cluster(host, knotProvider(knot));
    const controller = await bench.dns.records();
    assert.match((await bench.host(host, 'conflict')).error, /skein dns adopt old\.example\.com/);
    assert.deepEqual(await resolved(knot, host), [A, FOREIGN, 'mine']);
    await assert.rejects(adoptHost(controller, `alias.${ZONE}`), /has a CNAME record/);
    await assert.rejects(adoptHost(controller, `a.sub.${ZONE}`), /not authoritative/);
    await adoptHost(controller, host);
    await bench.host(host, 'ok', [A, B]);
    const answers = await resolverOf(knot).resolve4(host, { ttl: true });
    assert.deepEqual(
      answers.map(({ ttl }) => ttl),
      [60, 60],
    );
    await assert.rejects(removeHost(controller, { host, keepRecords: false }), /a route manages/);
    await assert.rejects(removeProvider(controller.term, { zone: ZONE, force: false }), /needs it/);
    await bench.route('web', `other.${ZONE},tls=off,dns=managed`);
    await bench.host(host, 'unused');
    assert.deepEqual(await resolved(knot, host), [A, B, 'mine']);
    await removeHost(controller, { host, keepRecords: false });
    assert.deepEqual(await resolved(knot, host), ['mine']);
  });

  test('[DNS6] nothing changes without a quorum', async () => {
    const host = `quorum.${ZONE}`;
    using bench = await cluster(host, knotProvider(knot));
    await bench.host(host, 'ok', [A, B]);
    let refusals = 0;
    bench.confirmTerm = () => Promise.reject(new Error(`no quorum (${(refusals += 1)})`));
    await bench.node(B, DOWN);
    await until('the change has been retried', 60_000, () => refusals > 1);
    assert.deepEqual(await resolved(knot, host), [A, B]);
    bench.confirmTerm = () => Promise.resolve();
    await bench.host(host, 'ok', [A]);
  });

  test('[DNS7] a restored copy does not get the records by creating its provider again', async () => {
    const host = `copy.${ZONE}`;
    using bench = await cluster(host, knotProvider(knot));
    await bench.host(host, 'ok', [A, B]);
    await bench.store.update((tx) => holdProviders(tx, bench.context.env.newId, true));
    await bench.node(B, DOWN);
    await bench.provide(knotProvider(knot));
    await bench.host(host, 'held');
    const controller = await bench.dns.records();
    await assert.rejects(adoptHost(controller, host), /skein dns resume/);
    await removeProvider(controller.term, { zone: ZONE, force: true });
    await bench.provide(knotProvider(knot));
    await bench.host(host, 'conflict');
    assert.deepEqual(await resolved(knot, host), [A, B]);
  });

  test('[DNS7] a provider that is added to a restored cluster changes no record until the resume', async () => {
    const host = `new-provider.${ZONE}`;
    using bench = await cluster(host);
    // Another test may have left a wildcard.
    const addresses = await resolved(knot, host);
    await bench.store.update((tx) => holdBackups(tx, bench.context.env.newId()));
    await bench.provide(knotProvider(knot));
    const isHeld = () => bench.store.view((view) => dnsProviders.get(view, ZONE))?.provider.held;
    assert.equal(isHeld(), true);
    await bench.host(host, 'held');
    assert.deepEqual(await resolved(knot, host), addresses);
    await resumeProviders((await bench.dns.records()).term);
    await bench.host(host, 'ok', [A, B]);
    await bench.provide(knotProvider(knot));
    assert.equal(isHeld(), false, 'a new credential needs no second resume');
  });

  test("[DNS3] a replaced cluster that returns leaves its successor's records, and says why", async () => {
    const host = `rebuilt.${ZONE}`;
    using old = await cluster(host, knotProvider(knot));
    await old.host(host, 'ok', [A, B]);
    using rebuilt = await cluster(host, knotProvider(knot));
    await Promise.all([rebuilt.node(A, DOWN), rebuilt.node(V6)]);
    await adoptHost(await rebuilt.dns.records(), host);
    await rebuilt.host(host, 'ok', [B, V6]);
    old.lead();
    assert.match((await old.host(host, 'conflict')).error, /cluster that has replaced this one/);
    assert.deepEqual(await resolved(knot, host), [B, V6]);
  });

  test('[DNS1] [DNS13] a server or key that cannot work is refused with the cause', async () => {
    using bench = await cluster(`refused.${ZONE}`);
    await using altering = createServer((client) => {
      const server = client.pipe(connect(port, '127.0.0.1'));
      // Sets the flag "recursion available".
      server.once('data', (bytes: Buffer) => client.end(bytes.fill(0x80, 5, 6)));
    });
    const alteringPort = await freePort();
    await once(altering.listen(alteringPort, '127.0.0.1'), 'listening');
    for (const [wrong, cause] of [
      [{ ...knotProvider(knot), credential: 'd3Jvbmc=' }, /BADSIG/],
      [{ ...knotProvider(knot), credential: 'not base64' }, /--key-file/],
      [knotProvider(knot, { keyName: 'other' }), /BADKEY/],
      [knotProvider(knot, { zone: 'example.net' }), /REFUSED|NOTAUTH|BADKEY/],
      [knotProvider(knot, { zone: `old.${ZONE}` }), /NOTAUTH|BADKEY/],
      [knotProvider(knot, { zone: `*.${ZONE}` }), /--zone/],
      [knotProvider(knot, { server: '127.0.0.1:99999' }), /--server/],
      [knotProvider(knot, { server: `127.0.0.1:${alteringPort}` }), /not signed with the key/],
    ] as const)
      await assert.rejects(bench.provide(wrong), cause);
    assert.deepEqual(
      bench.store.view((view) => dnsProviders.all(view)),
      [],
    );
  });

  test('[DNS1] a key must be able to write a record, if only for a host in use', async (t) => {
    const onlyName = `_acme-challenge.shop.${ZONE}`;
    const options = { zone: ZONE, address: '127.0.0.1', port: await freePort(), onlyName };
    const records = ['_acme-challenge.shop TXT other'];
    const limited = await startKnot({ ...options, records, directory: join(directory, 'limited') });
    t.after(() => limited.stop());
    using bench = await cluster(`blog.${ZONE}`);
    await assert.rejects(
      bench.provide(knotProvider(limited)),
      /cannot create a TXT record at _skein-check/,
    );
    await bench.route('shop', `shop.${ZONE},tls=off`);
    assert.equal(await bench.provide(knotProvider(limited)), '');
    assert.deepEqual(await resolved(limited, onlyName), ['other']);
  });

  test('[DNS1] [DNS12] a program that cannot write a record is stored with a warning', async () => {
    const script = `#!/bin/sh
case $1:$2 in get:${ZONE}) echo A ${FOREIGN} ;; get:*) cat "$0.text" ;;
*) [ "$SKEIN_DNS_TOKEN" = writer ] || { echo "$SKEIN_DNS_TOKEN may not" >&2; exit 1; }; echo "\${4:+TXT $4}" >"$0.text" ;; esac`;
    writeFileSync(join(directory, 'hoster'), script, { mode: 0o755 });
    writeFileSync(join(directory, 'hoster.text'), '');
    using bench = new DnsBench();
    bench.lead();
    const settings = { type: 'command', program: 'hoster' };
    assert.match(
      await bench.provide(request(settings, 'reader')),
      /cannot create a TXT record.*\*\*\* may not/,
    );
    assert.equal(await bench.provide(request(settings, 'writer')), '');
    assert.equal(readFileSync(join(directory, 'hoster.text'), 'utf8'), '\n');
  });

  test('[DNS1] [DNS12] [DNS3] [DNS4] Cloudflare: a lost response, a proxied name and a revoked token', async () => {
    using api = new CloudflareStandIn(ZONE);
    const settings = { type: 'cloudflare', server: await api.listen() };
    api.records.set('old', { name: ZONE, type: 'A', content: FOREIGN, ttl: 1, proxied: true });
    using bench = await cluster(ZONE);
    await assert.rejects(
      bench.provide(request({ ...settings, zone: 'example.net' }, api.token)),
      /does not list this zone/,
    );
    api.isReadOnly = true;
    await assert.rejects(bench.provide(request(settings, api.token)), /DNS:Edit/);
    api.isReadOnly = false;
    await bench.provide(request(settings, api.token));
    api.losesResponse = true;
    await adoptHost(await bench.dns.records(), ZONE);
    await until('the response is lost', 60_000, () => !api.losesResponse);
    bench.lead();
    await bench.host(ZONE, 'ok', [A, B]);
    assert.deepEqual(api.writes, [
      'POST "skein"',
      'DELETE "skein"',
      `POST ${A}`,
      `POST ${B}`,
      `DELETE ${FOREIGN}`,
    ]);
    assert.ok(api.records.values().every(({ proxied }) => proxied));
    api.token = 'another';
    bench.aheadMs = 601_000;
    await bench.host(ZONE, 'failing');
    assert.match(await problemsOf(bench), /status 403: rejected Bearer \*\*\*; the token needs/);
    for (const row of api.records.values()) row.proxied = false;
    await bench.provide(request(settings, api.token));
    await bench.host(ZONE, 'ok', [A, B]);
    assert.deepEqual(
      [...api.records.values()].map(({ ttl }) => ttl),
      [60, 60],
    );
  });

  test('Cloudflare: a new host is proxied if the nearest wildcard is', async () => {
    for (const [host, isProxied] of [
      [`a.${ZONE}`, true],
      [`a.direct.${ZONE}`, false],
    ] as const) {
      using api = new CloudflareStandIn(ZONE);
      const wildcard = { type: 'A', content: FOREIGN, ttl: 1 };
      api.records.set('all', { ...wildcard, name: `*.${ZONE}`, proxied: true });
      api.records.set('direct', { ...wildcard, name: `*.direct.${ZONE}`, proxied: false });
      const settings = { type: 'cloudflare', server: await api.listen() };
      using bench = await cluster(host, request(settings, api.token));
      await bench.host(host, 'ok', [A, B]);
      const own = [...api.records.values()].filter(({ name }) => name === host);
      assert.deepEqual(
        own.map(({ proxied }) => proxied),
        [isProxied, isProxied],
      );
    }
  });

  test('[DNS11] Cloudflare: a zone that is not active gets its records, and is a problem', async () => {
    using api = new CloudflareStandIn(ZONE);
    api.zones = [{ id: 'z1', status: 'pending' }];
    const settings = { type: 'cloudflare', server: await api.listen() };
    using bench = await cluster(ZONE, request(settings, api.token));
    await bench.host(ZONE, 'failing', [A, B]);
    assert.match(await problemsOf(bench), /the zone's status is "pending"/);
    api.zones = [{ id: 'z1', status: 'active' }];
    bench.aheadMs = 601_000;
    await bench.host(ZONE, 'ok', [A, B]);
  });

  test('[DNS14] [DNS2] a program moves a floating IP, and its result is checked', async () => {
    const [program, holder] = [join(directory, 'floating'), join(directory, 'floating.holder')];
    const script = `#!/bin/sh
[ "$SKEIN_DNS_TOKEN" = right ] || { echo "bad token $SKEIN_DNS_TOKEN" >&2; exit 1; }
case $1 in get) cat "$0.holder" ;; set) [ -e "$0.stuck" ] || echo "$3 $4" >"$0.holder" ;; esac`;
    writeFileSync(program, script, { mode: 0o755 });
    writeFileSync(holder, '');
    const settings = { type: 'command', program: 'floating' };
    using bench = await cluster(ZONE, request(settings, 'right'));
    await assert.rejects(bench.provide(request(settings, 'hush')), /bad token \*\*\*$/);
    await assert.rejects(
      bench.provide(request({ ...settings, program }, '')),
      /without a directory/,
    );
    await assert.rejects(
      bench.provide(request({ ...settings, program: 'absent' }, '')),
      /absent is not installed/,
    );
    await bench.host(ZONE, 'ok', [A]);
    writeFileSync(`${program}.stuck`, '');
    await bench.node(A, DOWN);
    assert.equal(
      (await bench.host(ZONE, 'failing')).error,
      `the provider accepted ${B}, but returns ${A}`,
    );
    rmSync(`${program}.stuck`);
    await bench.node('192.0.2.0');
    await bench.host(ZONE, 'ok');
    const chosen = readFileSync(holder, 'utf8');
    await bench.node('192.0.2.10');
    await bench.host(ZONE, 'ok');
    assert.equal(readFileSync(holder, 'utf8'), chosen, 'a healthy holder comes first');
    rmSync(program);
    assert.match(await problemsOf(bench), /install it on every manager/);
  });
});
