import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';
import { clientsOf, OWN_NAMESPACE, reachablePorts } from './listening.ts';

test('[SVC91] a port on loopback serves no other container', () => {
  const hosts = ['127.0.0.1', '127.0.0.11', '[::1]', '0.0.0.0', '[::]', '10.0.0.2'];
  assert.deepEqual(reachablePorts(hosts.map((host, port) => ({ host, port }))), [3, 4, 5]);
});

test("[SVC91] a task's own health check is no client", async () => {
  await using server = createServer((socket) => socket.end());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const address = server.address();
  assert.ok(typeof address === 'object' && address !== null);
  const { port } = address;
  const afterCallFrom = async (localAddress: string) => {
    await once(connect({ host: '127.0.0.1', port, localAddress }).resume(), 'close');
    return clientsOf(OWN_NAMESPACE, [port]);
  };
  assert.equal(await afterCallFrom('127.0.0.1'), 'none');
  assert.equal(await afterCallFrom('127.0.0.2'), 'current');
});
