import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { ASK_AGAIN_MS, NetworkSync, SYNC_TIMEOUT_MS, type SyncedStream } from './network-sync.ts';

function streamOf(sync: NetworkSync, nodeId: string, network: string): SyncedStream {
  const stream = { nodeId, hasNetwork: (id: string) => id === network, wake: () => undefined };
  sync.add(stream);
  return stream;
}

test('a sync waits for a later message to be confirmed by each responsive node on the network', async () => {
  const sync = new NetworkSync(1);
  const [a, leaving] = [streamOf(sync, 'a', 'net'), streamOf(sync, 'leaving', 'net')];
  const others = [streamOf(sync, 'down', 'net'), streamOf(sync, 'elsewhere', 'other')];
  const done: string[] = [];
  const wait = (name: string, revision: number): Promise<unknown> =>
    sync
      .wait(
        ['net'],
        (id) => id !== 'down',
        () => revision,
      )
      .then((late) => done.push(name, ...late));
  const first = wait('first', 1);
  const token = sync.takeToken(a, 1);
  const second = wait('second', 2);
  assert.deepEqual(
    others.map((stream) => sync.takeToken(stream, 2)),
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
  sync.confirm('a', sync.takeToken(a, 2));
  await second;
  assert.deepEqual([done, sync.takeToken(a, 2)], [['first', 'second'], 0]);
});

test('a sync ends after its timeout, and names the nodes that did not confirm', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const sync = new NetworkSync(1);
  const frozen = streamOf(sync, 'frozen', 'net');
  const waiting = sync.wait(
    ['net'],
    () => true,
    () => 1,
  );
  t.mock.timers.tick(SYNC_TIMEOUT_MS);
  assert.deepEqual(await waiting, ['frozen']);
  assert.equal(sync.takeToken(frozen, 1), 0, 'it is no longer asked');
});

/** Starts a wait for a revision. The result tells whether it has ended. */
function waitFor(sync: NetworkSync, revision: number): () => Promise<boolean> {
  const waiting = sync.wait(
    ['net'],
    () => true,
    () => revision,
  );
  return () => Promise.race([waiting.then(() => true), nextTurn(false)]);
}

test('[JRN10] withdrawals during an open question share the next one', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const sync = new NetworkSync(1);
  const stream = streamOf(sync, 'a', 'net');
  waitFor(sync, 1);
  const token = sync.takeToken(stream, 1);
  const wake = t.mock.method(stream, 'wake');
  const later = [2, 3, 4].map((revision) => waitFor(sync, revision));
  assert.deepEqual([wake.mock.callCount(), sync.takeToken(stream, 4)], [0, 0]);
  sync.confirm('a', token);
  assert.equal(wake.mock.callCount(), 1);
  for (const hasEnded of later) assert.equal(await hasEnded(), false);
  sync.confirm('a', sync.takeToken(stream, 4));
  for (const hasEnded of later) assert.equal(await hasEnded(), true);
});

test('[JRN10] a node that does not answer is asked again, and either answer counts', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  for (const isFirstLost of [true, false]) {
    const sync = new NetworkSync(1);
    const stream = streamOf(sync, 'a', 'net');
    const hasEnded = waitFor(sync, 1);
    const first = sync.takeToken(stream, 1);
    const wake = t.mock.method(stream, 'wake');
    t.mock.timers.tick(ASK_AGAIN_MS);
    assert.equal(wake.mock.callCount(), 1);
    const second = sync.takeToken(stream, 1);
    sync.confirm('a', isFirstLost ? second : first);
    assert.equal(await hasEnded(), true);
  }
});

test('[JRN11] an answer to an earlier term or stream confirms nothing', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const [deposed, leader] = [new NetworkSync(1), new NetworkSync(2)];
  const stale: number[] = [];
  for (const sync of [deposed, leader, leader]) {
    const stream = streamOf(sync, 'a', 'net');
    const hasEnded = waitFor(sync, 1);
    const token = sync.takeToken(stream, 1);
    for (const earlier of stale) sync.confirm('a', earlier);
    sync.confirm('b', token);
    assert.equal(await hasEnded(), false);
    sync.confirm('a', token);
    assert.equal(await hasEnded(), true);
    stale.push(token);
    sync.remove(stream);
  }
});
