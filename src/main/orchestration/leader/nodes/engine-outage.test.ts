/** Nodes that report an outage of their Docker Engine, through the dispatcher. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { withEngineOutage } from '../../../../shared/model/nodes/engine-outage.ts';
import { isUnresponsive, NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { NodeDescription, NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { Bench } from '../../dispatcher/testing/bench.ts';
import { downText } from '../../../status/problems/nodes/nodes.ts';
import { isLost } from '../services/core/tasks.ts';

const { READY, UNKNOWN, DOWN } = NodeStatusState;
const message = 'Docker Engine is down: no socket';
const RUNTIME = { type: 'Runtime', name: 'docker' };
const TUNNEL = { type: 'Tunnel', name: 'vxlan' };

const UP = NodeDescription.create({
  resources: { nanoCpus: 4e9 },
  engine: { engineVersion: '28', labels: { disk: 'ssd' }, plugins: [TUNNEL, RUNTIME] },
});
const down = (isLostNow: boolean, description = UP): NodeDescription =>
  withEngineOutage(description, { reason: 'no socket', isLost: isLostNow });

async function describe(bench: Bench, description: NodeDescription, id = ''): Promise<string> {
  bench.block(10_000); // past the limit on registrations
  const stream = bench.calls.open('n1', 'Session', { description, sessionId: id });
  const { sessionId } = await stream.next();
  await bench.beat(sessionId);
  return sessionId;
}

/** With another node that can run tasks. */
async function openPair(): Promise<Bench> {
  const bench = await Bench.open(['n1', 'n2']);
  await bench.register('n2');
  return bench;
}

const stored = (bench: Bench) => bench.store.view((view) => view.nodes.get('n1'));

test('[OUT1] a node without its engine is UNKNOWN, then DOWN under every leader, then READY again', async () => {
  await using bench = await openPair();
  await bench.createTask('t', { status: { state: TaskState.RUNNING } });
  let session = await describe(bench, UP);
  await describe(bench, down(false), session);
  assert.deepEqual(bench.node('n1'), { state: UNKNOWN, message });
  assert.equal(isLost(stored(bench)), false);
  assert.equal(await describe(bench, down(true), session), session);
  assert.deepEqual(bench.node('n1'), { state: DOWN, message });
  assert.equal(isLost(stored(bench)), true);
  await bench.stop();
  await bench.lead();
  assert.deepEqual(bench.node('n1'), { state: DOWN, message });
  session = await describe(bench, down(true));
  assert.deepEqual(bench.node('n1'), { state: DOWN, message });
  await describe(bench, UP, session);
  assert.deepEqual(bench.node('n1'), { state: READY, message: '' });
  assert.equal(
    bench.store.view((view) => view.tasks.get('t')?.state),
    TaskState.RUNNING,
  );
});

test('[OUT2] a node that starts without its engine keeps its stored description', async () => {
  await using bench = await openPair();
  const partial = NodeDescription.create({ engine: { plugins: [RUNTIME] } });
  await describe(bench, UP);
  await describe(bench, down(false, partial));
  assert.deepEqual(stored(bench)?.description, down(false));
  await describe(bench, down(true, partial));
  assert.deepEqual(stored(bench)?.description, down(true));
  await describe(bench, down(false, partial));
  assert.deepEqual(bench.node('n1'), { state: DOWN, message });
});

test('[OUT1] [EXC9] a node whose disk has failed is DOWN with that cause, which its silence does not hide', async () => {
  await using bench = await Bench.open(['n1']);
  await describe(bench, withEngineOutage(UP, { reason: 'i/o error', isLost: true, isDisk: true }));
  assert.deepEqual(bench.node('n1'), { state: DOWN, message: 'disk has failed: i/o error' });
  const node = stored(bench) ?? assert.fail();
  assert.ok(isUnresponsive(node), 'its tasks get no traffic');
  assert.equal(
    downText({ ...node, status: { ...node.status, message: NODE_MESSAGE.lost } }),
    'heartbeat failure; it last reported that its disk has failed: i/o error',
  );
  await describe(bench, down(true, NodeDescription.create({ engine: { plugins: [RUNTIME] } })));
  assert.deepEqual(bench.node('n1'), { state: DOWN, message });
});

test('[OUT3] a node without its engine is not given up until another node can run tasks', async () => {
  await using bench = await Bench.open(['n1', 'n2']);
  await bench.createTask('t', { status: { state: TaskState.STARTING } });
  await describe(bench, down(true), await describe(bench, UP));
  await bench.pass(2000);
  assert.deepEqual(bench.node('n1'), { state: UNKNOWN, message });
  await bench.pass(60_000);
  assert.deepEqual(bench.node('n1'), { state: DOWN, message: NODE_MESSAGE.heldAlone });
  await bench.stop();
  await bench.lead();
  const session = await describe(bench, down(true));
  assert.deepEqual(bench.node('n1'), { state: UNKNOWN, message });
  await bench.pass(1000);
  await bench.register('n2');
  await bench.beat(session);
  for (let seconds = 0; seconds < 3; seconds += 1) await bench.pass(1000);
  assert.deepEqual(bench.node('n2'), { state: READY, message: '' });
  assert.deepEqual(bench.node('n1'), { state: DOWN, message });
});
