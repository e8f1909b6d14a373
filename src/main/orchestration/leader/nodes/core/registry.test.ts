import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODES, Registry, type Verdict } from './registry.ts';

const middle = (limit: number): number => Math.floor(limit / 2);

/** The nodes of which time has made this: they are DOWN from then on, or forgotten. */
function judged(registry: Registry, verdict: Verdict, nowMs: number): readonly string[] {
  const due = registry.due(nowMs).filter((id) => registry.judge(id, nowMs) === verdict);
  for (const id of due) {
    if (verdict === 'gone') registry.forget(id);
    else registry.down(id, nowMs);
  }
  return due;
}

test('[HBT1] a node that beats stays, one that stops is lost after three periods', () => {
  const registry = new Registry();
  registry.register('a', 's1', 0);
  assert.equal(registry.beat('a', 4000, middle), 5000);
  assert.deepEqual(judged(registry, 'lost', 18_999), []);
  assert.deepEqual(judged(registry, 'lost', 19_000), ['a']);
  assert.equal(registry.check('a', 's1'), 'not-registered');
  assert.deepEqual(registry.due(19_001), []);
});

test('[HBT2] a node unknown after a change of leader has six periods', () => {
  const registry = new Registry();
  registry.expect('a', 0);
  assert.deepEqual(judged(registry, 'missing', 29_999), []);
  assert.deepEqual(judged(registry, 'missing', 30_000), ['a']);
});

test('[HBT2] an awaited node that closes its session before the first heartbeat keeps its six periods, and other nodes have three', () => {
  const registry = new Registry();
  for (const node of ['a', 'b', 'c', 'd']) {
    registry.expect(node, 0);
    registry.register(node, `${node}1`, 1000);
  }
  registry.register('n', 'n1', 1000);
  registry.left('a', 'a1');
  registry.beat('b', 1000, () => 0);
  registry.left('b', 'b1');
  registry.left('c', 'another');
  registry.left('n', 'n1');
  assert.deepEqual(judged(registry, 'lost', 16_000), ['b', 'c', 'd', 'n']);
  // It tries again, and leaves again.
  registry.register('a', 'a2', 14_000);
  registry.left('a', 'a2');
  assert.deepEqual(judged(registry, 'lost', 29_999), []);
  assert.deepEqual(judged(registry, 'lost', 30_000), ['a']);
});

test('[HBT2] an awaited node that registers late and closes its session keeps the three periods from its registration', () => {
  const registry = new Registry();
  registry.expect('a', 0);
  registry.register('a', 'a1', 20_000);
  registry.left('a', 'a1');
  assert.deepEqual(judged(registry, 'lost', 34_999), []);
  assert.deepEqual(judged(registry, 'lost', 35_000), ['a']);
});

test('[HBT3] a node down for a day is orphaned, once', () => {
  const registry = new Registry();
  registry.down('a', 0);
  assert.deepEqual(judged(registry, 'gone', NODES.orphanAfterMs - 1), []);
  assert.deepEqual(judged(registry, 'gone', NODES.orphanAfterMs), ['a']);
  assert.deepEqual(judged(registry, 'gone', 2 * NODES.orphanAfterMs), []);
});

test('[HBT5] the fourth registration within eight seconds of the last is refused', () => {
  const registry = new Registry();
  const tries = [0, 7000, 14_000, 21_000, 22_000].map((at) => registry.admit('a', at).ok);
  assert.deepEqual(tries, [true, true, true, false, false]);
  // However often it was refused meanwhile.
  assert.equal(registry.admit('a', 22_001).ok, true);
  assert.equal(registry.admit('b', 21_000).ok, true);
});

test('[HBT6] a new registration ends the old session', () => {
  const registry = new Registry();
  assert.equal(registry.check('a', ''), 'not-registered');
  registry.register('a', 's1', 0);
  registry.register('a', 's2', 1);
  assert.equal(registry.check('a', 's1'), 'session-invalid');
  assert.equal(registry.check('a', 's2'), 'ok');
  assert.deepEqual(registry.registered(), ['a']);
});

test('[HBT7] each answer picks a period within half a second of the cluster’s', () => {
  const registry = new Registry();
  registry.register('a', 's', 0);
  assert.equal(
    registry.beat('a', 0, () => 0),
    4500,
  );
  assert.equal(
    registry.beat('a', 0, (limit) => limit - 1),
    5500,
  );
  registry.setPeriod(1000);
  assert.equal(
    registry.beat('a', 0, () => 0),
    900,
  );
  assert.deepEqual(judged(registry, 'lost', 3000), ['a']);
});

test('[HBT1] a deadline that a later answer brings forward is not passed over', () => {
  const registry = new Registry();
  registry.register('a', 's1', 0);
  registry.beat('a', 1000, middle, 2);
  assert.deepEqual(judged(registry, 'lost', 30_999), []);
  registry.beat('a', 2000, middle);
  assert.deepEqual(judged(registry, 'lost', 16_999), []);
  assert.deepEqual(judged(registry, 'lost', 17_000), ['a']);
});

const silent = (...ids: string[]) => ({ silentHosts: new Set(ids), lostLeader: undefined });

test('[HBT11] a node whose host is silent is lost sooner, unless it beats, restarts or answers again', () => {
  const registry = new Registry();
  const ids = ['dead', 'beating', 'restarting', 'back'];
  for (const id of ids) registry.register(id, id, 0);
  registry.restarting('restarting', 0);
  registry.corroborate(silent(...ids), 3000);
  registry.beat('beating', 5000, middle);
  registry.corroborate(silent('dead', 'beating', 'restarting'), 6000);
  assert.deepEqual(registry.due(8999), []);
  assert.deepEqual(registry.due(9000), ['dead']);
});

test('[HBT11] nodes that were cut off together are all silent before the first is lost', () => {
  const registry = new Registry();
  registry.register('early', 's1', 0);
  registry.register('late', 's2', 5000);
  registry.corroborate(silent('early'), 5000 + NODES.peersNoticeMs);
  assert.deepEqual(registry.due(12_499), []);
  assert.deepEqual(registry.due(12_500), ['early']);
  assert.deepEqual(registry.census('own', 12_500).silent, ['early', 'late']);
});

test('[HBT12] the lost leader has three periods, or one once its host is reported silent', () => {
  for (const [hosts, dueMs] of [
    [[], 15_000],
    [['old', 'worker'], 7000],
  ] as const) {
    const registry = new Registry();
    for (const id of ['old', 'worker']) registry.expect(id, 0);
    registry.corroborate({ ...silent(...hosts), lostLeader: 'old' }, 2000);
    assert.deepEqual(registry.due(dueMs - 1), []);
    assert.deepEqual(judged(registry, 'missing', dueMs), ['old']);
  }
});
