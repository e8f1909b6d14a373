/** Engines on loopback addresses of their own; what they say to each other is a line of text. */
import assert from 'node:assert/strict';
import { connect, createServer, type Server } from 'node:net';
import { text } from 'node:stream/consumers';
import { test } from 'node:test';
import { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { freePort } from '../../../../../test/support/cluster.ts';
import { until } from '../../../../../test/support/until.ts';
import { realEnv } from '../../../env.ts';
import { silentLog } from '../../../log.ts';
import { openMemoryStore } from '../../../cluster/store/testing/memory-log.ts';
import { targetsFor } from './core/choose.ts';
import { GossipSeed } from './seed.ts';

const overlay = { type: 'Network', name: 'overlay' };

const node = (id: string, addr: string, plugins = [overlay]): Node =>
  Node.create({
    id,
    description: { hostname: id, engine: { plugins } },
    status: { state: NodeStatusState.READY, addr },
  });

/** An engine that answers whoever calls with its address and what it was told. */
async function engineAt(host: string, port: number): Promise<Server> {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    socket.on('error', () => socket.destroy());
    let reported = '';
    socket.on('data', (data) => (reported += data.toString()));
    socket.on('end', () => socket.end(`${host} heard ${reported}`));
  });
  await new Promise<void>((resolve) => void server.listen(port, host, resolve));
  return server;
}

/** What comes back to an engine that dials the manager; empty when it is turned away. */
async function dial(localAddress: string, port: number): Promise<string> {
  const socket = connect({ host: '127.0.0.1', port, localAddress, allowHalfOpen: true });
  socket.end('hello');
  return text(socket).catch(() => '');
}

test('engines that dial the manager reach another engine, and nobody else does', async (t) => {
  const port = await freePort();
  const { store } = openMemoryStore(realEnv);
  const seed = new GossipSeed({ ...realEnv, store, host: '127.0.0.1', log: silentLog, port });
  seed.start();
  t.after(() => seed.stop());
  const servers = [await engineAt('127.0.0.2', port), await engineAt('127.0.0.3', port)];
  t.after(() => servers.forEach((server) => server.close()));
  assert.equal(await dial('127.0.0.2', port), '', 'no engine is known');

  const runtime = { type: 'Runtime', name: 'docker' };
  await store.update((tx) => tx.nodes.create(node('two', '127.0.0.2')));
  await store.update((tx) => tx.nodes.create(node('ours', '127.0.0.9', [overlay, runtime])));
  assert.equal(await dial('127.0.0.2', port), '', 'it is alone');

  await store.update((tx) => tx.nodes.create(node('three', '127.0.0.3')));
  await store.update((tx) => tx.nodes.create(node('dead', '127.0.0.4')));
  assert.equal(await dial('127.0.0.2', port), '127.0.0.3 heard hello');
  assert.equal(await dial('127.0.0.3', port), '127.0.0.2 heard hello');
  assert.equal(await dial('127.0.0.9', port), '', 'a Skein worker does not gossip');
  assert.equal(await dial('127.0.0.8', port), '', 'a stranger');

  await store.update((tx) => tx.nodes.create(node('here', '127.0.0.1')));
  const own = await until('an engine of this machine gets the port', 5000, () =>
    engineAt('127.0.0.1', port).catch(() => undefined),
  );
  own.close();
});

test('a calling engine is forwarded to the other ready engines in random order, and never to itself', () => {
  const engines = ['a', 'b', 'c', 'd'].map((addr) => ({ addr, isReady: addr !== 'd' }));
  const seen = new Set<string>();
  for (let random = 0; random < 8; random += 1) {
    const targets = targetsFor('a', engines, (limit) => random % limit);
    assert.deepEqual(targets.toSorted(), ['b', 'c']);
    seen.add(targets.at(-1) ?? '');
  }
  assert.deepEqual(seen, new Set(['b', 'c']));
});
