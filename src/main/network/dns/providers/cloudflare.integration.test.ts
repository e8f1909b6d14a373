import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CloudflareStandIn } from '../../../../../test/support/cloudflare.ts';
import { StoredDnsProvider } from '../../../../shared/wire/gen/dns.ts';
import { Cloudflare } from './cloudflare.ts';

test("no host's request is sent until Retry-After has passed", async (t) => {
  using api = new CloudflareStandIn('a.test');
  const provider = { zone: 'a.test', server: await api.listen() };
  const stored = StoredDnsProvider.create({ provider, credential: api.token });
  const read = (host: string) => new Cloudflare(stored, t.signal).read(host);
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  api.isRateLimited = true;
  await assert.rejects(read('a.test'), /rate limit/);
  api.isRateLimited = false;
  nowMs = 119_000;
  await assert.rejects(read('www.a.test'), /rate limit/);
  nowMs = 120_000;
  assert.deepEqual(await read('www.a.test'), []);
});

test('a deep name under a proxied wildcard gets no record until it has one of its own', async (t) => {
  using api = new CloudflareStandIn('a.test');
  const provider = { zone: 'a.test', server: await api.listen(), ttlSeconds: 60 };
  const zone = new Cloudflare(
    StoredDnsProvider.create({ provider, credential: api.token }),
    t.signal,
  );
  const name = 'x.y.a.test';
  const add = () => zone.change({ name, type: 'A', put: ['192.0.2.2'], remove: [], keep: [] });
  const record = { type: 'A', content: '192.0.2.1', ttl: 1, proxied: true };
  api.records.set('all', { ...record, name: '*.a.test' });
  await assert.rejects(add(), /default certificate.*dns adopt x.y.a.test/);
  api.records.set('own', { ...record, name });
  await add();
  assert.deepEqual(
    (await zone.read(name)).map(({ proxied }) => proxied),
    [true, true],
  );
});
