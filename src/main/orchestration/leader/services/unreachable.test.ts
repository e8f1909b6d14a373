import assert from 'node:assert/strict';
import { test } from 'node:test';
import { outageMessage } from '../../../../shared/model/nodes/engine-outage.ts';
import { NODE_MESSAGE } from '../../../../shared/model/nodes/node-status.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../../shared/wire/gen/types.ts';
import { global, replicated, world } from './testing/words.ts';
import type { World } from './testing/world.ts';

const { READY, RUNNING, SHUTDOWN } = TaskState;

function setStatus(w: World, state: NodeStatusState, message: string): Promise<void> {
  return w.patchNode('node1', (node) => ({ ...node, status: { ...node.status, state, message } }));
}

const desired = (w: World): readonly TaskState[] =>
  w
    .tasks()
    .map((task) => task.desired)
    .toSorted((a, b) => a - b);

/** Returns a cluster with one replica, whose node was marked down with this message. */
async function givenUp(message: string): Promise<World> {
  const w = await world();
  await w.service({ mode: replicated(1n) });
  await w.run();
  await w.pass(1000);
  await setStatus(w, NodeStatusState.DOWN, message);
  assert.deepEqual(desired(w), [READY, RUNNING]);
  return w;
}

for (const mode of [replicated(1n), global]) {
  test(`[LIVE8] a ${mode.case} task on a down node is kept while the leader waits for that node to return, and no longer`, async () => {
    using w = await world();
    await w.service({ mode });
    await w.run();
    const before = w.tasks();
    await setStatus(w, NodeStatusState.DOWN, NODE_MESSAGE.heldWithMost);
    await w.pass(5000);
    assert.deepEqual(w.tasks(), before);
    await setStatus(w, NodeStatusState.DOWN, NODE_MESSAGE.lost);
    assert.deepEqual(desired(w), mode === global ? [SHUTDOWN] : [READY, RUNNING]);
  });
}

test('[LIVE8] draining a down node replaces its tasks even while the leader waits for that node to return', async () => {
  using w = await world();
  await w.service({ mode: replicated(1n) });
  await w.run();
  await setStatus(w, NodeStatusState.DOWN, NODE_MESSAGE.heldWithMost);
  const availability = NodeSpecAvailability.DRAIN;
  await w.patchNode('node1', (node) => ({ ...node, spec: { ...node.spec, availability } }));
  assert.deepEqual(desired(w), [RUNNING, SHUTDOWN]);
});

for (const message of [NODE_MESSAGE.lost, outageMessage({ reason: 'no response', isLost: true })]) {
  test(`[LIVE9] a task on a down node is stopped once its replacement has a node (${message})`, async () => {
    using w = await givenUp(message);
    const other = await w.node();
    await w.run(() => other);
    assert.deepEqual(
      w.running().map((task) => task.nodeId),
      [other],
    );
  });

  test(`[LIVE9] when a down node returns, its task's unassigned replacement is removed, and a later crash gets the normal restart delay (${message})`, async () => {
    using w = await givenUp(message);
    const [kept] = w.running();
    w.stop();
    w.lead();
    await w.pass(1000);
    assert.deepEqual(desired(w), [READY, RUNNING]);
    await setStatus(w, NodeStatusState.READY, '');
    await w.pass(1000);
    assert.deepEqual(w.tasks(), [kept]);
    await w.end(kept?.id ?? '');
    await w.run();
    assert.deepEqual(desired(w), [READY, SHUTDOWN]);
  });
}

test('[LIVE9] a task on a lost node is kept even if its slot has a newer task that was shut down', async () => {
  using w = await givenUp(NODE_MESSAGE.lost);
  const [kept] = w.running();
  const newer = w.tasks().find((task) => task.id !== kept?.id) ?? assert.fail();
  // Shut down the newer task, as the rollback of a start-first update would.
  w.stop();
  await w.store.update((tx) => tx.tasks.patch(newer.id, { desiredState: SHUTDOWN }));
  w.lead();
  await w.pass(1000);
  assert.deepEqual(desired(w), [READY, RUNNING, SHUTDOWN]);
  await setStatus(w, NodeStatusState.READY, '');
  await w.pass(1000);
  assert.deepEqual(w.running(), [kept]);
  assert.deepEqual(desired(w), [RUNNING, SHUTDOWN]);
});

test('[LIVE9] a task on a lost node is kept if the node was briefly back, and got the replacement of that task', async () => {
  using w = await givenUp(NODE_MESSAGE.lost);
  const [kept] = w.running();
  const next = w.tasks().find((task) => task.id !== kept?.id) ?? assert.fail();
  await w.store.update((tx) =>
    tx.tasks.patch(next.id, { nodeId: 'node1', state: TaskState.ASSIGNED }),
  );
  await w.pass(1000);
  assert.deepEqual(desired(w).slice(0, 2), [READY, RUNNING]);
  await setStatus(w, NodeStatusState.READY, '');
  await w.pass(1000);
  assert.deepEqual(w.running(), [kept]);
});
