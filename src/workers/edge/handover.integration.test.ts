/** A proxy, or the mesh of its task's node, hands over to a successor. Their tasks answer `old` and `new`. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { describe, test, type TestContext } from 'node:test';
import { PLACES, TestEdge } from '../../../test/support/edge.ts';
import {
  handOver,
  handoverData,
  hasReported,
  repeatUntil,
  reported,
} from '../../../test/support/handover.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';

const cluster = await testCluster();
const UPGRADE = 'Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n';

async function setUp(t: TestContext, place: (typeof PLACES)[number], plainHttp = false) {
  const data = handoverData(t);
  const options = place === 'this node' ? { handover: data } : { peerHandover: data };
  const download = Promise.withResolvers<ServerResponse>();
  const start = async (name: string): Promise<TestEdge> => {
    const edge = await TestEdge.start(cluster, { ...options, place, route: { plainHttp } });
    t.after(() => edge[Symbol.asyncDispose]());
    const server = await edge.task((request, response) => {
      if (request.url === '/') request.resume().on('end', () => response.end(name));
      else response.write('a', () => download.resolve(response));
    });
    server.on('upgrade', (_request, socket) => {
      socket.on('error', () => socket.destroy()).write(`HTTP/1.1 101 OK\r\n${UPGRADE}`);
      socket.pipe(socket);
    });
    return edge;
  };
  const [edge, second] = [await start('old'), await start('new')];
  const [old, next] = place === 'this node' ? [edge, second] : [edge.peer, second.peer];
  return { edge, old, next, download: download.promise };
}

describe('a handover', { concurrency: true }, () => {
  for (const place of PLACES) {
    for (const version of VERSIONS) {
      test(`[EDG15] on ${place} moves ${version} clients, and finishes a download`, async (t) => {
        const { edge, old, next, download } = await setUp(t, place);
        const idle = edge.client(version);
        assert.equal((await idle.fetch('/')).text, 'old');
        const { upload, response } = edge.client(version).open('/download');
        upload.end();
        const { body } = await response;
        const busy = Array.from({ length: 4 }, () => edge.client(version));
        await Promise.all(busy.map((client) => client.fetch('/')));
        const load = busy.map((client) =>
          repeatUntil('new', async () => {
            const answer = await client.fetch('/', { body: 'cannot be repeated' });
            assert.equal(answer.status, 200);
            return answer.text;
          }),
        );
        await Promise.all([handOver(old, next), ...load]);
        edge.targets({});
        edge.finish('a');
        assert.equal((await edge.client(version).fetch('/')).text, 'new');
        assert.deepEqual([edge.hasFinished('a'), hasReported(old, 'drained')], [false, false]);
        (await download).end(Buffer.alloc(1 << 20));
        assert.equal((await buffer(body)).length, 1 + (1 << 20));
        await until('the task has finished', TIMEOUT_MS, () => edge.hasFinished('a'));
        await reported(old, 'drained');
        assert.equal((await idle.fetch('/')).text, 'new');
      });
    }

    test(`[EDG15] on ${place} keeps a WebSocket that is quiet for longer than an idle connection`, async (t) => {
      const { edge, old, next } = await setUp(t, place, true);
      const request = async (rest: string) => {
        const socket = connect(await edge.port('http'), '127.0.0.1');
        socket.write(`GET / HTTP/1.1\r\nHost: shop.test\r\n${rest}`);
        await once(socket, 'data');
        return socket;
      };
      const [webSocket, idle] = [await request(UPGRADE), await request('\r\n')];
      await handOver(old, next);
      await once(place === 'this node' ? idle : idle.end(), 'close');
      assert.equal(hasReported(old, 'drained'), false);
      assert.equal(await text(webSocket.end('echo')), 'echo');
      await reported(old, 'drained');
    });
  }

  test('[MSH17] resets an HTTP/1.0 download that outlasts the old proxy', async (t) => {
    const { edge, old, next } = await setUp(t, 'this node', true);
    const socket = connect(await edge.port('http'), '127.0.0.1');
    socket.write('GET /download HTTP/1.0\r\nHost: shop.test\r\n\r\n');
    await once(socket, 'data');
    await handOver(old, next);
    await Promise.all([assert.rejects(text(socket), { code: 'ECONNRESET' }), edge.stop()]);
  });
});
