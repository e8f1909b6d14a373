/** Nodes that return to a new leader. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import { Bench } from '../../dispatcher/testing/bench.ts';
import { asLogged } from '../../../cluster/store/awaited-nodes.ts';

const AWAITED = { state: NodeStatusState.UNKNOWN, message: NODE_MESSAGE.leaderChange };
const READY = { state: NodeStatusState.READY, message: '' };
const TIMEOUT_MS = 15_000;
/** Of 201 nodes. */
const WINDOW_MS = 503;

/** A cluster in which the nodes n0 to n2 were READY when the last term ended. */
async function afterLeaderChange(size: number, wasOrderly = false): Promise<Bench> {
  const bench = await Bench.open(Array.from({ length: size }, (_, i) => `n${i}`));
  await registerAll(bench, 'n0', 'n1', 'n2');
  await bench.stop(wasOrderly);
  bench.log.committed.length = 0;
  await bench.lead();
  return bench;
}

async function registerAll(bench: Bench, ...ids: readonly string[]): Promise<void> {
  await Promise.all([...ids.map((id) => bench.register(id)), bench.pass(50)]);
}

const loggedState = ({ store }: Bench, id: string): NodeStatusState =>
  store.view((view) => asLogged(view.nodes.get(id) ?? assert.fail()).status.state);

for (const wasOrderly of [false, true]) {
  test(`[HBT14] [DSP15] nodes of a large cluster return without a write after ${wasOrderly ? 'a stop' : 'a crash'}`, async () => {
    await using bench = await afterLeaderChange(201, wasOrderly);
    assert.deepEqual(bench.node('n0'), AWAITED);
    await registerAll(bench, 'n0', 'n1');
    assert.deepEqual(
      ['n0', 'n1', 'n2'].map((id) => bench.node(id)),
      [READY, READY, AWAITED],
    );
    assert.deepEqual(bench.log.committed, []);
  });
}

test('[HBT14] a node that returns with another description is written once', async () => {
  await using bench = await afterLeaderChange(201);
  await bench.calls.open('n0', 'Session', { description: { hostname: 'renamed' } }).next();
  assert.deepEqual(bench.node('n0'), READY);
  assert.equal(
    bench.store.view((view) => view.nodes.byName('renamed')?.id),
    'n0',
  );
  assert.equal(bench.log.committed.length, 1);
});

test('[HBT14] the later of two registrations in one batch counts, also if it is as the log has it', async () => {
  await using bench = await afterLeaderChange(201);
  await bench.register('n1');
  const first = bench.calls.open('n0', 'Session', { description: { hostname: 'renamed' } });
  await Promise.all([assert.rejects(first.ended), registerAll(bench, 'n0')]);
  assert.equal(
    bench.store.view((view) => view.nodes.get('n0')?.description?.hostname),
    'n0',
  );
});

test('[HBT15] a late node is written as UNKNOWN, and as READY when it returns', async () => {
  await using bench = await afterLeaderChange(201);
  await bench.pass(TIMEOUT_MS);
  await registerAll(bench, 'n0');
  assert.deepEqual(bench.log.committed, []);
  await bench.pass(WINDOW_MS + 250);
  const states = (): NodeStatusState[] => ['n0', 'n1'].map((id) => loggedState(bench, id));
  assert.deepEqual(states(), [READY.state, AWAITED.state]);
  await registerAll(bench, 'n1');
  assert.deepEqual(states(), [READY.state, READY.state]);
});

test('[HBT15] the nodes of a small cluster are written as UNKNOWN at once', async () => {
  await using bench = await afterLeaderChange(200);
  assert.equal(loggedState(bench, 'n0'), AWAITED.state);
});
