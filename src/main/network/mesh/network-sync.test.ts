import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { NetworkSync, SYNC_TIMEOUT_MS, type SyncedStream } from './network-sync.ts';

function streamOf(sync: NetworkSync, nodeId: string, network: string): SyncedStream {
  const stream = { nodeId, hasNetwork: (id: string) => id === network, wake: () => undefined };
  sync.add(stream);
  return stream;
}

test('a sync waits for a later message to be confirmed by each responsive node on the network', async () => {
  const sync = new NetworkSync();
  const [a, leaving] = [streamOf(sync, 'a', 'net'), streamOf(sync, 'leaving', 'net')];
  const others = [streamOf(sync, 'down', 'net'), streamOf(sync, 'elsewhere', 'other')];
  const done: string[] = [];
  const wait = (name: string): Promise<unknown> =>
    sync.wait(['net'], (id) => id !== 'down').then((late) => done.push(name, ...late));
  const first = wait('first');
  const token = sync.takeToken(a);
  const second = wait('second');
  assert.deepEqual(
    others.map((stream) => sync.takeToken(stream)),
    [0, 0],
  );
  sync.remove(leaving);
  sync.confirm('a', token + 100);
  await nextTurn();
  assert.equal(done.length, 0, 'a token that was never sent confirms nothing');
  sync.confirm('a', token);
  await first;
  await nextTurn();
  assert.deepEqual(done, ['first']);
  sync.confirm('a', sync.takeToken(a));
  await second;
  assert.deepEqual([done, sync.takeToken(a)], [['first', 'second'], 0]);
});

test('a sync ends after its timeout, and names the nodes that did not confirm', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const sync = new NetworkSync();
  streamOf(sync, 'frozen', 'net');
  const waiting = sync.wait(['net'], () => true);
  t.mock.timers.tick(SYNC_TIMEOUT_MS);
  assert.deepEqual(await waiting, ['frozen']);
});
