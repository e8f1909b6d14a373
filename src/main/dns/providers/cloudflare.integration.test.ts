import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CloudflareStandIn } from '../../../../test/support/cloudflare.ts';
import { StoredDnsProvider } from '../../../shared/wire/gen/dns.ts';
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
