import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { TestEdge } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { decodeRecord } from '../../shared/model/monitoring/request-log.ts';

const cluster = await testCluster();

for (const version of VERSIONS) {
  test(`[RQL1] [RQL6] each outcome of a request is logged once, over ${version}`, async () => {
    await using edge = await TestEdge.start(cluster);
    const task = await edge.task(({ url, socket }, response) => {
      if (url === '/lost') socket.destroy();
      else if (url === '/cut') response.write('he', () => socket.end());
      else if (url !== '/left') response.end('hello');
    });
    const client = edge.client(version);
    await client.fetch('/while-off');
    const routes = [{ host: 'shop.test', path: '/', serviceId: 's', port: 80 }];
    edge.update({ table: { routes, requestLog: true } });
    await client.fetch('/get');
    await client.fetch('/head', { method: 'HEAD' });
    await client.fetch('/lost');
    await assert.rejects(client.fetch('/cut'));
    await client.fetch('/misdirected', { headers: { host: 'other.test' } });
    const left = assert.rejects(client.fetch('/left'));
    await once(task, 'request');
    client[Symbol.dispose]();
    await left;

    const logged = (): string[] =>
      edge.received
        .filter((message) => message.t === 'requests')
        .flatMap(({ source, lines }) =>
          Buffer.from(lines)
            .toString()
            .trimEnd()
            .split('\n')
            .map((line) => {
              const { path, status, bytes, byProxy, error } =
                decodeRecord(Buffer.from(line)) ?? assert.fail(line);
              return `${path} ${source.serviceName} ${status} ${byProxy ? 'proxy' : bytes}${error && ' error'}`;
            }),
        );
    await until('the last is logged', TIMEOUT_MS, () => logged().join().includes('/left'));
    assert.deepEqual(logged().toSorted(), [
      '/cut web 200 2 error',
      '/get web 200 5',
      '/head web 200 0',
      '/left web 499 0 error',
      '/lost web 502 proxy error',
      '/misdirected  421 proxy error',
    ]);
  });
}

test("[RQL1] the log of a 504 names the route's timeout", async () => {
  await using edge = await TestEdge.start(cluster);
  await edge.task(() => undefined);
  const routes = [{ host: 'shop.test', path: '/', serviceId: 's', port: 80, timeoutMs: 100 }];
  edge.update({ table: { routes, requestLog: true } });
  assert.equal((await edge.client('HTTP/2').fetch('/report')).status, 504);
  const batch = () => edge.received.find((message) => message.t === 'requests');
  await until('it is logged', TIMEOUT_MS, () => batch() !== undefined);
  const record = decodeRecord(Buffer.from(batch()?.lines ?? []));
  assert.equal(record?.error, `no response within the route's "timeout" of 0.1s`);
});
