/** The connections to tasks: what the comparison with Caddy (test/proxy) cannot show in one exchange. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createH2cServer, type ServerHttp2Stream } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { buffer, text } from 'node:stream/consumers';
import { before, describe, test } from 'node:test';
import { PLACES, TestEdge } from '../../../test/support/edge.ts';
import { VERSIONS } from '../../../test/support/https-client.ts';
import { TIMEOUT_MS } from '../../../test/support/mesh.ts';
import { until } from '../../../test/support/until.ts';
import { type TestCluster, testCluster } from '../../main/cluster/ca/testing/identities.ts';
import { ignoreError } from '../../shared/host/peers/http/streams.ts';

let cluster: TestCluster;
before(async () => {
  cluster = await testCluster();
});

async function send(edge: TestEdge, line: string, rest = '\r\n'): Promise<Socket> {
  const socket = connect({ port: await edge.port('http'), host: '127.0.0.1', allowHalfOpen: true });
  socket.write(`${line}\r\nHost: shop.test\r\n${rest}`);
  return socket;
}

const options = { timeout: 3 * TIMEOUT_MS };

for (const place of PLACES) {
  const start = (h2c = false) =>
    TestEdge.start(cluster, { place, route: { plainHttp: true, h2c } });

  describe(`a task on ${place}`, () => {
    test('[EDG44] gets more connections at its stream limit', options, async () => {
      await using edge = await start(true);
      const streams: ServerHttp2Stream[] = [];
      const server = createH2cServer({ settings: { maxConcurrentStreams: 3 } });
      server.on('stream', (stream: ServerHttp2Stream) => {
        streams.push(stream.on('error', ignoreError).resume());
      });
      edge.targets({ a: await edge.listen(server) });
      const client = edge.client('HTTP/2');
      const sessions = new Set();
      for (const round of ['first', 'second']) {
        const calls = Array.from({ length: 10 }, () => client.fetch('/', { body: 'x' }));
        await until('all calls are open', TIMEOUT_MS, () => streams.length === 10);
        for (const stream of streams.splice(0)) {
          sessions.add(stream.session);
          stream.end(round);
        }
        for (const call of calls) assert.equal((await call).text, round);
      }
      assert.equal(sessions.size, 4);
    });

    test(
      "[EDG43] completes a client's NTLM login, and serves nobody else with it",
      options,
      async () => {
        await using edge = await start();
        const steps = new Map<Socket, string>();
        await edge.task(({ socket, headers: { authorization = '' } }, response) => {
          steps.set(socket, (steps.get(socket) ?? '') + authorization.slice(5));
          response.writeHead(authorization.endsWith('3') ? 200 : 401).end(steps.get(socket));
        });
        const [ana, bob] = [edge.client('HTTP/1.1'), edge.client('HTTP/1.1')];
        for (const [client, step, seen] of [
          [ana, 'a1', 'a1'],
          [bob, '', ''],
          [bob, 'b1', 'b1'],
          [ana, 'a3', 'a1a3'],
          [bob, 'b3', 'b1b3'],
          [ana, '', ''],
        ] as const) {
          const headers = step === '' ? {} : { authorization: `NTLM ${step}` };
          assert.equal((await client.fetch('/', { headers })).text, seen);
        }
      },
    );

    test(
      '[EDG41] gets no request after a GET with a body on the same connection',
      options,
      async () => {
        await using edge = await start();
        await edge.task((request, response) =>
          request.resume().on('end', () => response.end(String(request.socket.remotePort))),
        );
        const client = edge.client('HTTP/2');
        const isReusedAfter = async (method: string): Promise<boolean> => {
          const rest = 'Connection: close\r\nContent-Length: 1\r\n\r\nx';
          const first = await text(await send(edge, `${method} / HTTP/1.1`, rest));
          return first.endsWith((await client.fetch('/')).text);
        };
        await until('a connection is used again', TIMEOUT_MS, () => isReusedAfter('POST'));
        assert.equal(await isReusedAfter('GET'), false);
      },
    );

    test(
      '[EDG42] refuses an upload before it is sent, or does not know Expect',
      options,
      async () => {
        await using edge = await start();
        const server = await edge.task((request, response) => request.pipe(response));
        server.on('checkContinue', ({ url = '' }, response) =>
          response.writeHead(Number(url.slice(1))).end(),
        );
        for (const version of VERSIONS) {
          const ask = async (path: string): Promise<string> => {
            const headers = { expect: '100-continue' };
            const { upload, response } = edge
              .client(version)
              .open(path, { method: 'PUT', headers });
            let sent = 'unsent';
            upload.once('continue', () => upload.end((sent = 'sent')));
            const { status, body } = await response;
            body.on('error', ignoreError);
            return `${status} ${sent}`;
          };
          // On a busy machine the proxy may stop waiting for the task's decision.
          await until('the refusal', TIMEOUT_MS, async () => (await ask('/413')) === '413 unsent');
          await until(
            'the second request',
            TIMEOUT_MS,
            async () => (await ask('/417')) === '200 sent',
          );
        }
      },
    );

    test('[EDG42] can refuse a client that reads only after its upload', options, async () => {
      await using edge = await start();
      await edge.task((_request, response) =>
        response.writeHead(401, { connection: 'close' }).end(),
      );
      const socket = await send(edge, 'POST / HTTP/1.1', `Content-Length: ${16 << 20}\r\n\r\n`);
      if (!socket.pause().write(Buffer.alloc(16 << 20))) await once(socket, 'drain');
      assert.match(await text(socket), /^HTTP\/1.1 401 /);
    });

    test('[EDG7] may close after a response that a client has not read', options, async () => {
      await using edge = await start();
      const client = edge.client('HTTP/2');
      for (const size of [70_000, 100_000, 130_000]) {
        const { promise: closed, resolve } = Promise.withResolvers();
        await edge.task(({ socket }) => {
          socket.write(`HTTP/1.1 200 OK\r\nContent-Length: ${size}\r\n\r\n${'x'.repeat(size)}`);
          socket.once('close', resolve).destroySoon();
        });
        const { body } = await client.open('/').response;
        await closed;
        assert.equal((await buffer(body)).length, size);
      }
    });

    test(
      '[EDG7] that resets a response without a length has not completed it',
      options,
      async () => {
        await using edge = await start();
        let task: Socket | undefined;
        await edge.task(({ socket, url }) => {
          task = socket;
          socket.write('HTTP/1.0 200 OK\r\n\r\nrow 1\n');
          if (url === '/at-once') socket.resetAndDestroy();
        });
        for (const version of VERSIONS)
          await assert.rejects(edge.client(version).fetch('/at-once'));
        const old = await send(edge, 'GET / HTTP/1.0');
        old.on('data', (chunk) => String(chunk).endsWith('row 1\n') && task?.resetAndDestroy());
        await assert.rejects(once(old, 'end'), { code: 'ECONNRESET' });
      },
    );

    test(
      '[EDG6] switches to the protocol that was asked for, unless that is HTTP or TLS',
      options,
      async () => {
        await using edge = await start();
        const server = await edge.task((_request, response) => response.end());
        server.on('upgrade', (_request, socket) => {
          socket.write(
            'HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: DERP\r\nX-A: \u00e0\r\n\r\nhello ',
          );
          socket.on('error', ignoreError).pipe(socket);
        });
        const ask = (protocol: string) =>
          send(
            edge,
            'POST / HTTP/1.1',
            `Connection: upgrade\r\nUpgrade: ${protocol}\r\n\r\nearly `,
          );
        const socket = await ask('DERP');
        await once(socket, 'readable');
        assert.match(
          await text(socket.end('late')),
          /^HTTP\/1.1 101 .*x-a: \u00e0\r\n.*upgrade: DERP\r\n\r\nhello early late$/s,
        );
        assert.match(await text(await ask('other')), /^HTTP\/1.1 502 /);
        await edge.task((request, response) => {
          response.write(`${request.headers.upgrade}`);
          request.pipe(response);
        });
        const withBody = { body: ' body', headers: { connection: 'upgrade', upgrade: 'DERP' } };
        assert.equal((await edge.client('HTTP/1.1').fetch('/', withBody)).text, 'undefined body');
        for (const upgrade of ['H2C', 'h2', 'h2c-14', 'HTTP/2.0', 'TLS/1.2', 'DERP, h2c']) {
          const headers = { connection: 'upgrade', upgrade };
          assert.equal((await edge.client('HTTP/1.1').fetch('/', { headers })).text, 'undefined');
        }
      },
    );
  });
}
