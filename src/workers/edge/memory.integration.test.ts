/** The proxy's memory budget, on the entry node and on the task's node. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { ServerResponse } from 'node:http';
import { connect } from 'node:net';
import type { Writable } from 'node:stream';
import { test } from 'node:test';
import { PLACES, TestEdge, type TestEdgeOptions } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { testCluster } from '../../main/cluster/ca/testing/identities.ts';

const cluster = await testCluster();
const limits = { memoryBytes: 4 << 20 };
const CHUNK = Buffer.alloc(1 << 16);
/** Their fixed costs fit into the budget, and their buffers do not. */
const DOWNLOADS = 25;
const [VISITOR, GREEDY] = ['192.0.2.1', '192.0.2.2'];

const from = (address: string) => ({ headers: { 'x-forwarded-for': address } });

/** All clients come through a trusted proxy. A visitor waits for a response while `flood` overloads the node. */
async function check(options: TestEdgeOptions, flood: (edge: TestEdge) => Promise<unknown>) {
  await using edge = await TestEdge.start(cluster, options);
  const routes = [{ host: 'shop.test', path: '/', serviceId: 's', port: 80, plainHttp: true }];
  edge.update({ table: { routes, trustedProxies: ['127.0.0.1'] } });
  const waiting = Promise.withResolvers<ServerResponse>();
  let closed = 0;
  const pour = (to: Writable): void => {
    const write = (): void => {
      while (to.write(CHUNK));
    };
    to.on('drain', write)
      .on('error', () => to.destroy())
      .on('close', () => (closed += 1));
    write();
  };
  const task = await edge.task(({ url }, response) =>
    url === '/wait' ? waiting.resolve(response) : pour(response),
  );
  task.on('upgrade', (_request, socket) => {
    socket.write('HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n');
    pour(socket);
  });
  const visit = edge.client('HTTP/2').fetch('/wait', from(VISITOR));
  const response = await waiting.promise;
  await flood(edge);
  const { caller } = await until('connections are shed', TIMEOUT_MS, () =>
    [...edge.received, ...edge.peer.received].find((message) => message.t === 'shed'),
  );
  assert.equal(caller, GREEDY);
  await until("the task's connections are closed too", TIMEOUT_MS, () => closed > 0);
  response.end('served');
  assert.equal((await visit).text, 'served');
}

const downloads = (version: (typeof VERSIONS)[number]) => (edge: TestEdge) => {
  const client = edge.client(version);
  const download = async (): Promise<void> => {
    const { upload, response } = client.open('/', from(GREEDY));
    upload.end();
    (await response).body.on('error', () => undefined);
  };
  return Promise.allSettled(Array.from({ length: DOWNLOADS }, download));
};

for (const place of PLACES) {
  for (const version of VERSIONS) {
    test(`[EDG20] unread ${version} downloads from ${place} are ended, and not another client's request`, () =>
      check({ place, limits }, downloads(version)));
  }
}

test("[EDG20] the proxy on a task's node limits the memory of each client whose requests another node forwards", () =>
  check({ place: 'another node', peerLimits: limits }, downloads('HTTP/2')));

test('[EDG20] unread WebSockets count', (t) =>
  check({ limits }, async (edge) => {
    for (let count = 0; count < DOWNLOADS; count += 1) {
      const socket = connect(await edge.port('http'), '127.0.0.1').on('error', () => undefined);
      t.after(() => socket.destroy());
      socket.write(
        `GET / HTTP/1.1\r\nHost: shop.test\r\nX-Forwarded-For: ${GREEDY}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n`,
      );
      await once(socket, 'connect');
    }
  }));

test('[EDG20] finished requests count no more', async () => {
  await using edge = await TestEdge.start(cluster, { limits: { memoryBytes: 2 << 20 } });
  await edge.task((_request, response) => response.end(CHUNK));
  const idle = connect(await edge.port('http'), '127.0.0.1');
  idle.resume().write('GET / HTTP/1.1\r\nHost: shop.test\r\n\r\n');
  for (const client of VERSIONS.map((version) => edge.client(version))) {
    for (let count = 0; count < 100; count += 1)
      assert.equal((await client.fetch('/')).text.length, CHUNK.length);
  }
  assert.equal(idle.destroyed, false);
  idle.destroy();
});

/** What the kernel has yet to send on loopback between these ports, also of a closed socket. */
function unsentBytes(...ports: readonly number[]): number {
  const ends = ports.map((port) => `0100007F:${port.toString(16).padStart(4, '0')}`).join(' ');
  const row = new RegExp(`${ends} \\w+ (\\w+):`, 'i').exec(readFileSync('/proc/net/tcp', 'utf8'));
  return Number.parseInt(row?.[1] ?? '0', 16);
}

for (const place of PLACES) {
  for (const ender of ['client', 'task']) {
    test(`[EDG20] an unread upload to ${place} that the ${ender} ends leaves nothing in the kernel`, async () => {
      await using edge = await TestEdge.start(cluster, { place });
      const arrived = Promise.withResolvers<ServerResponse>();
      await edge.task((_request, response) => arrived.resolve(response));
      const client = edge.client('HTTP/2');
      const { upload, response: answer } = client.open('/', { method: 'POST' });
      const ended = Promise.allSettled([answer]);
      upload.on('error', () => undefined).write(Buffer.alloc(16 << 20));
      const response = await arrived.promise;
      const socket = response.socket ?? assert.fail();
      const { remotePort = 0, localPort = 0 } = socket;
      const unsent = (): number => unsentBytes(remotePort, localPort);
      await until('the upload waits', TIMEOUT_MS, () => socket.isPaused() && unsent() > 0);
      // Node's own response would read the rest.
      if (ender === 'task') socket.write('HTTP/1.1 401 No\r\nContent-Length: 0\r\n\r\n');
      else upload.destroy(new Error('cancelled'));
      await ended;
      await until('the queue is freed', 10_000, () => unsent() === 0);
      socket.destroy();
    });
  }
}
