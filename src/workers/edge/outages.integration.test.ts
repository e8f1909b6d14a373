import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TestEdge } from '../../../test/support/edge.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { shortenSleeps } from '../../../test/support/virtual-time.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { LOSSES_REASON, TIMEOUTS_REASON } from '../../shared/model/routes/http-routes.ts';
import { Outages, PROBE_MS } from './outages.ts';

test('[EDG98] three timeouts in a row are an outage, until a task responds', async () => {
  await using edge = await TestEdge.start(await testCluster(), { route: { timeoutMs: 100 } });
  await edge.task(({ url }, response) => url === '/hangs' || response.end());
  const client = edge.client('HTTP/2');
  const outages = () => edge.received.findLast((message) => message.t === 'outages')?.outages;
  const hang = async () => assert.equal((await client.fetch('/hangs')).status, 504);
  // The deploy's check has a longer timeout, which a busy machine does not reach.
  const respond = async () => assert.equal((await edge.check()).status, 200);
  for (const step of [hang, hang, respond, hang, hang]) await step();
  assert.equal(outages(), undefined);
  await hang();
  await until('the outage begins', TIMEOUT_MS, () => outages()?.[0]?.reason === TIMEOUTS_REASON);
  await respond();
  await until('the outage ends', TIMEOUT_MS, () => outages()?.length === 0);
});

test('[EDG99] timeouts end without another visitor if the probe has failed too, and responds again', async (t) => {
  shortenSleeps(t, PROBE_MS);
  const reports: number[] = [];
  let probes = 0;
  const outages = new Outages(
    ({ length }) => reports.push(length),
    ({ port }) => Promise.resolve(port === 81 || (probes += 1) > 1),
  );
  const [partial, whole] = [81, 80].map((port) => ({ serviceId: 's', port }));
  assert.ok(partial && whole);
  for (const each of [partial, whole]) outages.begin(each, TIMEOUTS_REASON);
  await until('one outage ends', TIMEOUT_MS, () => !outages.has(whole));
  assert.deepEqual([reports, outages.has(partial)], [[1, 2, 1], true]);
});

test('[EDG98] three closed connections in a row are an outage, unless the task responds to a probe', async () => {
  await using edge = await TestEdge.start(await testCluster());
  const task = { isBroken: false, responses: 0 };
  await edge.task(({ url, socket }, response) =>
    task.isBroken || url === '/.env'
      ? socket.destroy()
      : response.end(String((task.responses += 1))),
  );
  const client = edge.client('HTTP/2');
  const outages = () => edge.received.findLast((message) => message.t === 'outages')?.outages;
  const drop = async () => assert.equal((await client.fetch('/.env')).status, 502);
  await until('two probes are answered', TIMEOUT_MS, () => drop().then(() => task.responses >= 2));
  assert.equal(outages(), undefined);
  task.isBroken = true;
  await until('the outage begins', TIMEOUT_MS, () =>
    drop().then(() => outages()?.[0]?.reason === LOSSES_REASON),
  );
  task.isBroken = false;
  assert.equal((await client.fetch('/')).status, 200);
  await until('the outage ends', TIMEOUT_MS, () => outages()?.length === 0);
});

test('[EDG16] an outage that a visitor has met ends without another visitor', async (t) => {
  shortenSleeps(t, PROBE_MS);
  await using edge = await TestEdge.start(await testCluster(), { limits: { holdMs: 100 } });
  const outages = () => edge.received.findLast((message) => message.t === 'outages')?.outages;
  assert.equal((await edge.client('HTTP/2').fetch('/')).status, 503);
  await until('the outage begins', TIMEOUT_MS, () => outages()?.length === 1);
  await edge.task((_, response) => response.end());
  await until('the outage ends', TIMEOUT_MS, () => outages()?.length === 0);
});
