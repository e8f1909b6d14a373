/** The windows of visitors and between nodes, as bytes in flight. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect } from 'node:http2';
import { buffer } from 'node:stream/consumers';
import { test } from 'node:test';
import { HoldingRelay } from '../../../test/support/bytes-in-flight.ts';
import { TestEdge } from '../../../test/support/edge.ts';
import { HttpsClient } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';

const cluster = await testCluster();
const BULK = Buffer.alloc(2 << 20);

async function assertFillsBothWays(
  edge: TestEdge,
  client: HttpsClient,
  relay: HoldingRelay,
  checksDownload: boolean,
) {
  const arrived = Promise.withResolvers<ServerResponse>();
  await edge.task(({ method }, response) =>
    method === 'GET' ? response.end() : arrived.resolve(response),
  );
  const { upload, response } = client.open('/', { method: 'POST' });
  upload.write('x');
  const task = await arrived.promise;
  // A round trip, after which the settings have arrived.
  await client.fetch('/');
  const received = buffer(task.req);
  await relay.assertFills('client', () => upload.end(BULK));
  assert.equal((await received).length, BULK.length + 1);
  if (checksDownload) await relay.assertFills('server', () => task.end(BULK));
  else task.end(BULK);
  assert.equal((await buffer((await response).body)).length, BULK.length);
}

test("[FLOW1] a visitor's upload fills a distant link", async () => {
  await using edge = await TestEdge.start(cluster);
  using relay = await HoldingRelay.to(edge.site.port);
  using client = new HttpsClient({ ...edge.site, port: relay.port }, 'HTTP/2');
  // The window of a download is the visitor's own.
  await assertFillsBothWays(edge, client, relay, false);
});

for (const mebibytes of [512, 4096]) {
  test(`[FLOW1] a request and its response fill a distant link between nodes with ${mebibytes} MiB`, async (t) => {
    t.mock.method(process, 'constrainedMemory', () => mebibytes * 2 ** 20);
    await using edge = await TestEdge.start(cluster, { place: 'another node' });
    using relay = await HoldingRelay.to(Number((await edge.peer.address()).split(':').at(-1)));
    const services = [
      { id: 's', name: 'web', ports: [{ target: 80 }], tasks: [{ nodeId: 'peer', count: 1 }] },
    ];
    edge.update({ backends: { services, nodes: [{ id: 'peer', peer: relay.address }] } });
    await assertFillsBothWays(edge, edge.client('HTTP/2'), relay, true);
  });
}

test('[FLOW2] uploads beyond a quarter of the budget get narrow windows, and all arrive', async (t) => {
  await using edge = await TestEdge.start(cluster, { limits: { memoryBytes: 32 << 20 } });
  const waiting: ServerResponse[] = [];
  await edge.task((_request, response) => waiting.push(response));
  const { port, host: servername, ca } = edge.site;
  const visitor = () => {
    const session = connect(`https://127.0.0.1:${port}`, { servername, ca });
    t.after(() => session.destroy());
    // The proxy stops first.
    session.on('error', () => undefined);
    return async (uploads: number): Promise<number | undefined> => {
      const total = waiting.length + uploads;
      for (let count = 0; count < uploads; count += 1) {
        session
          .request({ ':method': 'POST', ':authority': servername })
          .on('error', () => undefined)
          .end(BULK);
      }
      await until('the uploads reach the task', TIMEOUT_MS, () => waiting.length === total);
      session.settings({});
      await once(session, 'localSettings');
      return session.remoteSettings.initialWindowSize;
    };
  };
  const [first, second] = [visitor(), visitor()];
  assert.equal(await first(8), 1 << 20);
  assert.equal(await second(1), 256 << 10);
  assert.equal(await first(1), 256 << 10);
  for (const { req } of waiting) assert.equal((await buffer(req)).length, BULK.length);
});
