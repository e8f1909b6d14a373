import assert from 'node:assert/strict';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { PLACES, TestEdge } from '../../../test/support/edge.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { shortenSleeps } from '../../../test/support/virtual-time.ts';
import { PROBE_MS } from './outages.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';

for (const place of PLACES) {
  test(`[EDG61] the check tells a task's status from the proxy's own, on ${place}`, async (t) => {
    shortenSleeps(t, PROBE_MS);
    await using edge = await TestEdge.start(await testCluster(), {
      place,
      limits: { holdMs: 1500 },
    });
    const none = await edge.check();
    assert.deepEqual([none.status, none.error === ''], [503, false]);
    const outages = () => edge.received.findLast((message) => message.t === 'outages')?.outages;
    assert.equal(outages()?.length, 1);

    const seen: string[] = [];
    await edge.task(({ url, headers, socket }, response) => {
      seen.push(`${headers.host}${url}`);
      if (url === '/closes') socket.destroy();
      else response.writeHead(503).write('and no end');
    });
    await until('the outage ends without a visitor', TIMEOUT_MS, () => outages()?.length === 0);
    seen.length = 0;
    assert.deepEqual(await edge.check({ path: '/api', stripPath: true }), {
      route: 'shop.test/api',
      status: 503,
      error: '',
      redirectedTo: '',
    });
    assert.deepEqual(seen, ['shop.test/']);
    const closed = await edge.check({ path: '/closes' });
    assert.deepEqual([closed.status, closed.error === ''], [502, false]);
  });

  test(`[EDG67] the check follows redirects within its route, on ${place}`, async () => {
    await using edge = await TestEdge.start(await testCluster(), { place });
    const locations: Record<string, string> = {
      '/': 'start',
      '/start': 'http://shop.test/login?next=1',
      '/away': 'https://other.test/away/login',
      '/loop': '/loop/again',
      '/loop/again': '/loop',
    };
    const seen: string[] = [];
    await edge.task(({ url = '' }, response) => {
      seen.push(url);
      const location = url.startsWith('/deep') ? `${url}/x` : locations[url];
      response.writeHead(location ? 302 : 500, location ? { location } : {}).end();
    });
    const check = async (path: string) => {
      seen.length = 0;
      const { status, redirectedTo } = await edge.check({ path });
      return [status, redirectedTo, new Set(seen).size];
    };
    assert.deepEqual(await check('/'), [500, '/login', 3]);
    assert.equal(seen.at(-1), '/login?next=1');
    assert.deepEqual(await check('/away'), [302, '', 1]);
    assert.deepEqual(await check('/loop'), [302, '/loop/again', 2]);
    assert.deepEqual(await check('/deep'), [302, '/deep/x/x/x/x/x', 6]);
  });
}

test('[EDG61] one check finds the failing task among several', async () => {
  await using edge = await TestEdge.start(await testCluster(), { place: 'this node' });
  const task = (status: number) =>
    edge.listen(createServer((_request, response) => void response.writeHead(status).end()));
  edge.targets({ a: await task(200), b: await task(500), c: await task(200) });
  for (let left = 6; left > 0; left -= 1) assert.equal((await edge.check()).status, 500);
});
