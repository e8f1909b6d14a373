/**
 * Tests how restarts and updates handle failing tasks, lost nodes, full nodes and leader changes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { newestFirst } from './core/tasks.ts';
import { Fleet } from './testing/fleet.ts';

const { ACTIVE, PAUSE, DRAIN } = NodeSpecAvailability;
const { UNKNOWN, READY, DOWN } = NodeStatusState;
const { NONE, ANY, ON_FAILURE } = RestartPolicyRestartCondition;
const { CONTINUE, ROLLBACK } = UpdateConfigFailureAction;
const { UPDATING, COMPLETED, PAUSED, ROLLBACK_COMPLETED } = UpdateStatusUpdateState;
const { STOP_FIRST, START_FIRST } = UpdateConfigUpdateOrder;

const replicas = (count: number): Init<ServiceSpec> => ({
  mode: { case: 'replicated', value: { replicas: BigInt(count) } },
});
const everywhere: Init<ServiceSpec> = { mode: { case: 'global', value: {} } };
const restart = (
  condition: RestartPolicyRestartCondition,
  delayMs = 5000,
  maxAttempts = 0,
): Init<ServiceSpec> => ({
  task: { restart: { condition, delay: durationOf(delayMs), maxAttempts } },
});

const stateOf = (fleet: Fleet): UpdateStatusUpdateState | undefined =>
  fleet.service?.updateStatus?.state;

async function running(image: string, spec: Init<ServiceSpec>, nodes = 3): Promise<Fleet> {
  const fleet = new Fleet(1n, nodes);
  void fleet.apply(image, spec);
  await fleet.pass(10_000);
  return fleet;
}

test('[SVC114] a task that cannot be prepared is retried with exponential backoff', async () => {
  const fleet = await running('reject', replicas(1));
  await fleet.pass(290_000);
  assert.ok(fleet.created >= 6 && fleet.created <= 9, `${fleet.created} tasks in five minutes`);
});

test('[SVC2] a task that crashes at once is restarted at most twice a second, even without a delay', async () => {
  for (const delayMs of [0, 1, 400]) {
    const fleet = await running('crash 0', { ...replicas(1), ...restart(ANY, delayMs) });
    assert.ok(fleet.created >= 15 && fleet.created <= 21, `${fleet.created} tasks in 10 s`);
  }
});

test('[SVC41] an update pauses instead of rolling back to a spec whose secret was removed', async () => {
  const value = { image: 'a', secrets: [{ secretId: 'gone', secretName: 'key' }] };
  const task = { runtime: { case: 'container', value } } as const;
  const fleet = await running('a', { ...replicas(3), task });
  void fleet.apply('reject', {
    ...replicas(3),
    update: { parallelism: 1, failureAction: ROLLBACK },
  });
  await fleet.pass(20_000);
  assert.equal(stateOf(fleet), PAUSED, fleet.print());
  assert.match(
    fleet.service?.updateStatus?.message ?? '',
    /; cannot roll back: secret not found: key$/,
  );
  assert.equal(fleet.running('a'), 3);
});

test('[SVC7] start-first updates complete, whatever the mode and the number of tasks', async () => {
  for (const mode of [replicas(1), replicas(2), replicas(4), everywhere]) {
    const spec = { ...mode, update: { parallelism: 1, order: START_FIRST } };
    const fleet = await running('a', spec);
    const count = fleet.running();
    void fleet.apply('b', spec);
    await fleet.pass(60_000);
    assert.equal(stateOf(fleet), COMPLETED, fleet.print());
    assert.equal(fleet.running('b'), count);
    assert.equal(fleet.running(), count);
    assert.equal(fleet.created, 2 * count);
  }
});

test('[SVC8] rolling back a start-first update leaves the old tasks running', async () => {
  const order = { parallelism: 1, order: START_FIRST };
  const spec = { ...replicas(2), update: { ...order, failureAction: ROLLBACK }, rollback: order };
  const fleet = await running('a', spec);
  void fleet.apply('crash 1000', spec);
  await fleet.pass(60_000);
  assert.equal(stateOf(fleet), ROLLBACK_COMPLETED, fleet.print());
  assert.equal(fleet.running('a'), 2);
  assert.ok(fleet.created <= 5, `${fleet.created} tasks`);
});

test('[SVC112] an update starts new tasks in slots whose old task had ended permanently', async () => {
  for (const mode of [replicas(2), everywhere]) {
    for (const [image, policy] of [
      ['crash 100', restart(NONE)],
      ['crash 100', restart(ANY, 100, 1)],
      ['done 100', restart(ON_FAILURE, 100)],
    ] as const) {
      const fleet = await running(image, { ...mode, ...policy });
      const { created } = fleet;
      await fleet.pass(100_000);
      assert.equal(fleet.created, created, 'they have ended for good');
      assert.equal(fleet.running(), 0);
      void fleet.apply('b', { ...mode, ...policy });
      await fleet.pass(60_000);
      assert.equal(fleet.running('b'), mode === everywhere ? 3 : 2, fleet.print());
      assert.equal(stateOf(fleet), COMPLETED);
    }
  }
});

test('[SVC7] with start-first the old tasks stay while the new ones fail', async () => {
  const update = { parallelism: 1, order: START_FIRST, failureAction: CONTINUE };
  const fleet = await running('a', { ...replicas(2), update });
  void fleet.apply('reject', { ...replicas(2), update });
  await fleet.pass(60_000);
  assert.equal(fleet.running('a'), 2, fleet.print());
  assert.equal(stateOf(fleet), COMPLETED);
  assert.equal(fleet.service?.updateStatus?.message, 'update completed; 2 of 2 tasks failed');
});

test('[SVC7] with start-first, the old task keeps running if the new one crashes soon after it starts', async () => {
  const update = { parallelism: 1, order: START_FIRST };
  const fleet = await running('a', { ...replicas(1), update });
  void fleet.apply('crash 1000', { ...replicas(1), update });
  for (let second = 0; second < 60; second += 1) {
    await fleet.pass(1000);
    assert.equal(fleet.running('a'), 1);
  }
  assert.equal(stateOf(fleet), PAUSED);
});

test('[SVC9] a paused node keeps its task without blocking the update, and is updated once it is active again', async () => {
  const fleet = await running('a', everywhere);
  fleet.setNode('n1', READY, PAUSE);
  void fleet.apply('b', everywhere);
  await fleet.pass(60_000);
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
  assert.equal(fleet.running('b'), 2);
  assert.equal(fleet.running('a'), 1);
  fleet.setNode('n1', READY, ACTIVE);
  await fleet.pass(10_000);
  assert.equal(fleet.running('b'), 3, fleet.print());
});

test('[SVC8] a rollback completes even if the previous version fails too', async () => {
  const spec = {
    ...replicas(2),
    ...restart(NONE),
    update: { parallelism: 1, failureAction: ROLLBACK },
    rollback: { parallelism: 1, failureAction: CONTINUE },
  };
  const fleet = await running('crash 20000', spec);
  void fleet.apply('crash 100', spec);
  await fleet.pass(120_000);
  assert.equal(stateOf(fleet), ROLLBACK_COMPLETED, fleet.print());
  assert.ok(fleet.created <= 8, `${fleet.created} tasks`);
});

test('[SVC23] added replicas that find no node do not block an update, even if they take the capacity that old tasks free', async () => {
  const fleet = new Fleet();
  fleet.roomPerNode = 1;
  void fleet.apply('a', replicas(2));
  await fleet.pass(10_000);
  void fleet.apply('b', replicas(5));
  await fleet.pass(60_000);
  assert.equal(fleet.running('a'), 0, fleet.print());
  assert.equal(fleet.running('b'), 3);
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
});

test('[SVC23] an update completes for a service that never had capacity for all its replicas', async () => {
  const fleet = new Fleet();
  fleet.roomPerNode = 1;
  void fleet.apply('a', replicas(5));
  await fleet.pass(10_000);
  void fleet.apply('b', replicas(5));
  await fleet.pass(60_000);
  assert.equal(fleet.running('a'), 0, fleet.print());
  assert.equal(fleet.running('b'), 3);
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
});

test('[SVC23] an update whose new tasks fit no node stops no more old tasks than its parallelism', async () => {
  const fleet = await running('a', replicas(3));
  fleet.roomPerNode = 0;
  void fleet.apply('b', replicas(5));
  await fleet.pass(60_000);
  assert.equal(fleet.running('a'), 2, fleet.print());
  assert.equal(stateOf(fleet), UPDATING);
  fleet.begin();
  await fleet.pass(60_000);
  assert.equal(fleet.running('a'), 2, fleet.print());
});

test('[SVC5] with the failure action continue, an update tries each slot once and does not wait for restart delays', async () => {
  const spec = {
    ...replicas(4),
    ...restart(ANY, 60_000),
    update: { parallelism: 1, failureAction: CONTINUE },
  };
  const fleet = await running('a', spec);
  void fleet.apply('reject', spec);
  await fleet.pass(20_000);
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
  assert.equal(fleet.service?.updateStatus?.message, 'update completed; 4 of 4 tasks failed');
});

test("[SVC6] an update counts a slot as one failure, however often the slot's new task is restarted", async () => {
  const spec = {
    ...replicas(4),
    ...restart(ANY, 1000),
    update: { parallelism: 1, maxFailureRatio: 0.5 },
  };
  const fleet = await running('a', spec);
  let failures = 0;
  fleet.store.watch(({ changes }) => {
    for (const { kind, action, object } of changes) {
      if (kind !== 'task' || action !== 'update' || object.slot !== 2 || failures === 4) continue;
      if (object.state !== TaskState.RUNNING || object.specVersion === 0) continue;
      if (object.desiredState !== TaskState.RUNNING) continue;
      failures += 1;
      const { id } = object;
      fleet.time.after(1, () => fleet.endTask(id, TaskState.FAILED));
    }
  });
  void fleet.apply('b', spec);
  await fleet.pass(60_000);
  assert.equal(failures, 4);
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
  assert.equal(fleet.service?.updateStatus?.message, 'update completed; 1 of 4 tasks failed');
});

test('[SVC5] the update delay applies after every slot, including the first', async () => {
  const update = { parallelism: 1, order: START_FIRST, delay: durationOf(20_000) };
  const fleet = await running('a', { ...replicas(3), update });
  void fleet.apply('b', { ...replicas(3), update });
  for (const [passMs, updated] of [
    [15_000, 1],
    [20_000, 2],
    [20_000, 3],
  ] as const) {
    await fleet.pass(passMs);
    assert.equal(fleet.running('b'), updated, fleet.print());
  }
  await fleet.pass(10_000);
  assert.equal(stateOf(fleet), COMPLETED);
});

test('[SVC111] with the restart condition none, a task is not replaced when its node is lost or drained', async () => {
  for (const [state, availability] of [
    [READY, DRAIN],
    [DOWN, ACTIVE],
  ] as const) {
    const fleet = await running('a', { ...replicas(1), ...restart(NONE) });
    for (const node of ['n1', 'n2', 'n3']) {
      if (fleet.running() === 1) fleet.setNode(node, state, availability);
      await fleet.pass(1000);
    }
    await fleet.pass(100_000);
    assert.equal(fleet.running(), 0);
    assert.equal(fleet.created, 1, fleet.print());
    const [why] = fleet.store.head((view) => Array.from(view.tasks.all(), (row) => row.err));
    assert.match(why ?? '', /not replaced, because its restart condition is none/);
  }
});

test('[SVC111] with the restart condition none, a global service gets a new task on a node that returns from a drain', async () => {
  const fleet = await running('a', { ...everywhere, ...restart(NONE) });
  fleet.setNode('n1', READY, DRAIN);
  await fleet.pass(10_000);
  assert.equal(fleet.running(), 2);
  fleet.setNode('n1', READY, ACTIVE);
  await fleet.pass(10_000);
  assert.equal(fleet.running(), 3, fleet.print());
});

test('[SVC3] tasks that a drain replaces do not count against max_attempts', async () => {
  const fleet = await running('a', { ...replicas(1), ...restart(ANY, 1000, 2) });
  const fail = async (): Promise<void> => {
    fleet.endTask(fleet.wanted[0] ?? '', TaskState.FAILED);
    await fleet.pass(5000);
  };
  for (let round = 0; round < 3; round += 1) {
    const nodeId = fleet.store.head((view) => view.tasks.get(fleet.wanted[0] ?? '')?.nodeId);
    fleet.setNode(nodeId ?? '', READY, DRAIN);
    await fleet.pass(5000);
    fleet.setNode(nodeId ?? '', READY, ACTIVE);
    assert.equal(fleet.running(), 1);
  }
  for (let attempt = 0; attempt < 2; attempt += 1) {
    await fail();
    assert.equal(fleet.running(), 1, fleet.print());
  }
  await fail();
  assert.equal(fleet.running(), 0, fleet.print());
});

test('[SVC110] [SVC113] the tasks of a lost node are replaced on other nodes at once', async () => {
  const fleet = await running('a', replicas(3));
  fleet.setNode('n1', DOWN, ACTIVE);
  await fleet.pass(500);
  assert.equal(fleet.running(), 3, fleet.print());
});

/**
 * Runs one replica on n1 with a grace period of five minutes. Its task ignores the order to stop.
 */
async function slowToStop(): Promise<Fleet> {
  const value = { image: 'a', stopGracePeriod: durationOf(300_000) };
  const task = { runtime: { case: 'container', value } } as const;
  const fleet = await running('a', { ...replicas(1), task });
  fleet.stops = false;
  return fleet;
}

test("[SVC113] a replacement waits for the old task's grace period and a minute, also under a new leader", async () => {
  for (const image of ['a', 'b']) {
    const fleet = await slowToStop();
    if (image === 'a') fleet.setNode('n1', READY, DRAIN);
    else void fleet.apply(image, replicas(1));
    await fleet.pass(100_000);
    fleet.begin();
    await fleet.pass(255_000);
    assert.equal(fleet.running(), 0, fleet.print());
    await fleet.pass(10_000);
    assert.equal(fleet.running(image), 1, fleet.print());
  }
});

test("[SVC113] the wait for a grace period ends when the old task's node is down", async () => {
  const fleet = await slowToStop();
  void fleet.apply('b', replicas(1));
  await fleet.pass(10_000);
  assert.equal(fleet.running(), 0, fleet.print());
  fleet.setNode('n1', DOWN, ACTIVE);
  await fleet.pass(500);
  assert.equal(fleet.running('b'), 1, fleet.print());
});

test('[SVC4] a completed task is not run again after a label change, even with a task history limit of 0', async () => {
  const fleet = await running('done 100', { ...replicas(1), ...restart(ON_FAILURE) });
  await fleet.write((tx) => {
    const cluster = tx.clusters.get('cluster');
    if (cluster === undefined) return;
    const spec = { ...cluster.spec, orchestration: { taskHistoryRetentionLimit: 0 } };
    tx.clusters.update({ ...cluster, spec });
  });
  await fleet.pass(10_000);
  const annotations = { name: 'web', labels: { some: 'label' } };
  void fleet.apply('done 100', { ...replicas(1), ...restart(ON_FAILURE), annotations });
  await fleet.pass(10_000);
  assert.equal(fleet.created, 1, fleet.print());
});

test('[SVC22] an old task that waits for its restart is started if the update has not reached its slot', async () => {
  const delay = durationOf(60_000);
  for (const [image, state, runs] of [
    ['b', UPDATING, 3],
    ['reject', PAUSED, 2],
  ] as const) {
    const spec = { ...replicas(3), ...restart(ANY, 20_000), update: { parallelism: 1, delay } };
    const fleet = await running('a', spec);
    fleet.endTask(fleet.wanted[2] ?? '', TaskState.FAILED);
    await fleet.pass(1000);
    assert.equal(fleet.running(), 2);
    void fleet.apply(image, spec);
    await fleet.pass(25_000);
    assert.equal(stateOf(fleet), state);
    assert.equal(fleet.running(), runs, fleet.print());
  }
});

test('[SVC22] a start-first update does not keep an old task that is not running, even if the new task fails', async () => {
  const spec = { ...replicas(1), update: { order: START_FIRST, failureAction: CONTINUE } };
  const fleet = await running('crash 3000', { ...spec, ...restart(ANY, 60_000) });
  void fleet.apply('done 100', { ...spec, ...restart(NONE) });
  await fleet.pass(100_000);
  assert.deepEqual(fleet.wanted, [], fleet.print());
  assert.equal(stateOf(fleet), COMPLETED);
});

test('[SVC4] failed attempts are kept in the history while the old task runs, so a new leader respects max_attempts', async () => {
  const spec = { ...replicas(1), update: { order: START_FIRST, failureAction: CONTINUE } };
  const fleet = await running('a', spec);
  void fleet.apply('reject', { ...spec, ...restart(ANY, 1000, 2) });
  await fleet.pass(60_000);
  assert.equal(fleet.running('a'), 1);
  const { created } = fleet;
  assert.equal(created, 4, fleet.print());
  fleet.begin();
  await fleet.pass(60_000);
  assert.equal(fleet.created, created, fleet.print());
});

test('[SVC18] an update completes if a new task with the restart condition none is drained before it runs', async () => {
  const spec = { ...replicas(1), ...restart(NONE), update: { parallelism: 1 } };
  const fleet = await running('a', spec, 1);
  void fleet.apply('b', spec);
  while (fleet.running('a') > 0) await fleet.pass(1);
  fleet.setNode('n1', READY, DRAIN);
  await fleet.pass(60_000);
  assert.equal(fleet.running('b'), 0);
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
});

async function keepNoHistory(fleet: Fleet): Promise<void> {
  const orchestration = { taskHistoryRetentionLimit: 0 };
  void fleet.store.update((tx) => {
    const cluster = tx.clusters.get('cluster') ?? assert.fail();
    tx.clusters.update({ ...cluster, spec: { ...cluster.spec, orchestration } });
  });
  await fleet.pass(1000);
}

test("[SVC10] a new leader observes the update delay even if the updated slot's old task was deleted", async () => {
  const spec = { ...replicas(2), update: { parallelism: 1, delay: durationOf(60_000) } };
  const fleet = await running('a', spec);
  await keepNoHistory(fleet);
  void fleet.apply('b', spec);
  await fleet.pass(10_000);
  fleet.depose();
  fleet.begin();
  await fleet.pass(10_000);
  assert.equal(fleet.running('b'), 1, fleet.print());
  await fleet.pass(60_000);
  assert.equal(fleet.running('b'), 2, fleet.print());
});

test('[SVC10] a new leader observes the update delay even if the updated node was since drained, paused or lost', async () => {
  for (const [state, availability] of [
    [READY, DRAIN],
    [READY, PAUSE],
    [DOWN, ACTIVE],
  ] as const) {
    const spec = { ...everywhere, update: { parallelism: 1, delay: durationOf(60_000) } };
    const fleet = await running('a', spec, 2);
    const before = new Set(fleet.wanted);
    void fleet.apply('b', spec);
    await fleet.pass(10_000);
    const tried = fleet.wanted.find((id) => !before.has(id)) ?? assert.fail();
    const nodeId = fleet.store.head((view) => view.tasks.get(tried)?.nodeId) ?? assert.fail();
    fleet.setNode(nodeId, state, availability);
    await fleet.pass(1000);
    fleet.depose();
    fleet.begin();
    await fleet.pass(40_000);
    assert.equal(fleet.running('a'), 1, fleet.print());
    await fleet.pass(30_000);
    assert.equal(fleet.running('a'), 0, fleet.print());
  }
});

test('[SVC115] when a service returns to its earlier spec, a crash in a slot that had kept that spec does not fail the update', async () => {
  const slowly = { parallelism: 1, delay: durationOf(60_000) };
  const spec = { ...replicas(2), ...restart(ANY, 0), update: slowly };
  const fleet = await running('a', spec);
  const before = fleet.wanted;
  void fleet.apply('b', spec);
  await fleet.pass(10_000);
  void fleet.apply('a', spec);
  await fleet.pass(1000);
  const others = new Set(fleet.wanted);
  fleet.endTask(before.find((id) => others.has(id)) ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(1000);
  fleet.endTask(fleet.wanted.find((id) => !others.has(id)) ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(20_000);
  assert.deepEqual([stateOf(fleet), fleet.running('a')], [COMPLETED, 2], fleet.print());
});

test('[SVC115] an update also monitors a slot that got the new version because its task restarted, even without task history', async () => {
  const update = { parallelism: 1, delay: durationOf(600_000) };
  const spec = { ...replicas(2), ...restart(ANY, 0), update };
  const fleet = await running('a', spec);
  await keepNoHistory(fleet);
  const before = fleet.wanted;
  void fleet.apply('late 30000', spec);
  await fleet.pass(60_000);
  const others = new Set(fleet.wanted);
  fleet.endTask(before.find((id) => others.has(id)) ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(32_000);
  fleet.endTask(fleet.wanted.find((id) => !others.has(id)) ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(1000);
  assert.equal(stateOf(fleet), PAUSED, fleet.print());
});

test('[SVC4] a failed task is deleted from the history once its replacement runs', async () => {
  const fleet = await running('a', replicas(1));
  await keepNoHistory(fleet);
  fleet.endTask(fleet.wanted[0] ?? '', TaskState.FAILED);
  await fleet.pass(10_000);
  assert.equal(
    fleet.store.view((view) => view.tasks.byService('web').length),
    1,
    fleet.print(),
  );
});

test('[SVC16] a paused node keeps its old task if the update order changes while a new task is pending', async () => {
  const fleet = await running('a', everywhere, 1);
  fleet.roomPerNode = 1;
  void fleet.apply('b', { ...everywhere, update: { order: START_FIRST } });
  await fleet.pass(1000);
  fleet.setNode('n1', READY, PAUSE);
  void fleet.apply('b', everywhere);
  await fleet.pass(10_000);
  assert.equal(fleet.running('a'), 1, fleet.print());
  fleet.setNode('n1', READY, ACTIVE);
  await fleet.pass(10_000);
  assert.deepEqual([fleet.running('a'), fleet.running('b')], [0, 1], fleet.print());
});

test('[SVC2] the restart delay still applies when a node reconnects and reports that its task has failed again', async () => {
  const fleet = await running('a', { ...replicas(1), ...restart(ANY, 60_000, 1) }, 2);
  const [first = ''] = fleet.wanted;
  const nodeId = fleet.store.view((view) => view.tasks.get(first)?.nodeId ?? '');
  fleet.setNode(nodeId, DOWN, ACTIVE);
  await fleet.pass(1000);
  fleet.endTask(fleet.wanted[0] ?? '', TaskState.FAILED);
  await fleet.pass(1000);
  fleet.setNode(nodeId, READY, ACTIVE);
  fleet.endTask(first, TaskState.FAILED);
  await fleet.pass(10_000);
  assert.equal(fleet.running(), 0, fleet.print());
});

test('[SVC23] a node that never had capacity for its global task does not block an update', async () => {
  const fleet = new Fleet();
  fleet.fullNodes.add('n1').add('n2');
  void fleet.apply('a', everywhere);
  await fleet.pass(10_000);
  void fleet.apply('b', everywhere);
  await fleet.pass(60_000);
  assert.deepEqual([fleet.running('a'), fleet.running('b')], [0, 1], fleet.print());
  assert.equal(stateOf(fleet), COMPLETED, fleet.print());
});

test('[SVC117] a new task that exits successfully does not fail the update if the old task had completed too', async () => {
  for (const condition of [NONE, ON_FAILURE]) {
    for (const order of [STOP_FIRST, START_FIRST]) {
      const update = { parallelism: 1, order, failureAction: ROLLBACK };
      const spec = { ...replicas(3), ...restart(condition), update };
      const fleet = await running('done 200', spec);
      void fleet.apply('done 100', spec);
      await fleet.pass(60_000);
      assert.equal(fleet.service?.updateStatus?.message, 'update completed', fleet.print());
      assert.equal(fleet.created, 6, fleet.print());
    }
  }
});

test('[SVC117] a new task that replaces a running one and exits at once fails the update, even with exit code 0', async () => {
  for (const condition of [ANY, ON_FAILURE]) {
    const spec = { ...replicas(1), ...restart(condition) };
    const fleet = await running('a', spec);
    void fleet.apply('done 100', spec);
    await fleet.pass(60_000);
    assert.equal(stateOf(fleet), PAUSED, fleet.print());
  }
});

/**
 * Starts an update, and removes the leader half a second later. After a minute a new leader takes
 * over, and the node reports whether the new task has failed.
 */
async function updateInOutage(
  order: UpdateConfigUpdateOrder,
  failsAfterMs: number | undefined,
): Promise<Fleet> {
  const spec = { ...replicas(1), update: { order, failureAction: ROLLBACK }, rollback: { order } };
  const fleet = await running('a', spec, 1);
  const [old] = fleet.wanted;
  void fleet.apply('b', spec);
  await fleet.pass(500);
  const tried = fleet.wanted.find((id) => id !== old) ?? assert.fail();
  const startedMs = fleet.env.nowMs();
  fleet.depose();
  await fleet.pass(60_000);
  fleet.begin();
  await fleet.pass(10);
  fleet.setNode('n1', UNKNOWN, ACTIVE);
  await fleet.pass(8000);
  fleet.setNode('n1', READY, ACTIVE);
  await fleet.pass(300);
  if (failsAfterMs !== undefined) fleet.endTask(tried, TaskState.FAILED, startedMs + failsAfterMs);
  await fleet.pass(20_000);
  return fleet;
}

test('[SVC25] a task that failed while there was no leader does not pass the monitor period', async () => {
  for (const order of [STOP_FIRST, START_FIRST]) {
    const fleet = await updateInOutage(order, 3000);
    assert.equal(stateOf(fleet), ROLLBACK_COMPLETED, fleet.print());
    assert.equal(fleet.running('a'), 1);
    const first = fleet.store.view((view) => newestFirst(view.tasks.byService('web')).at(-1)?.id);
    assert.equal(fleet.wanted[0] === first, order === START_FIRST, fleet.print());
  }
});

test('[SVC25] a task that ran for the monitor period while there was no leader passes once its node has reconnected', async () => {
  for (const order of [STOP_FIRST, START_FIRST]) {
    for (const failsAfterMs of [undefined, 30_000]) {
      const fleet = await updateInOutage(order, failsAfterMs);
      assert.equal(fleet.service?.updateStatus?.message, 'update completed', fleet.print());
      assert.deepEqual([fleet.running('a'), fleet.running('b')], [0, 1], fleet.print());
    }
  }
});

test('[SVC114] the retry backoff grows to a minute even without task history', async () => {
  const fleet = new Fleet();
  await keepNoHistory(fleet);
  void fleet.apply('reject', { ...replicas(1), ...restart(ANY, 0) });
  await fleet.pass(600_000);
  // The first seven backoffs take 63.5 s in total, and each later one a minute.
  assert.equal(fleet.created, 16, fleet.print());
  void fleet.apply('a', replicas(1));
  await fleet.pass(10_000);
  assert.equal(
    fleet.store.view((view) => view.tasks.size),
    1,
    fleet.print(),
  );
});

test('[SVC6] a task that never ran fails the update, however long its pull or health check took', async () => {
  for (const state of [TaskState.FAILED, TaskState.REJECTED]) {
    const spec = { ...replicas(2), update: { parallelism: 1, failureAction: ROLLBACK } };
    const fleet = await running('a', spec);
    const before = new Set(fleet.wanted);
    void fleet.apply('late 999999', spec);
    await fleet.pass(90_000);
    fleet.endTask(fleet.wanted.find((id) => !before.has(id)) ?? assert.fail(), state);
    await fleet.pass(60_000);
    assert.equal(stateOf(fleet), ROLLBACK_COMPLETED, fleet.print());
    assert.equal(fleet.running('a'), 2);
  }
});

test('[SVC115] a version that was rolled back is started and monitored again when it is redeployed', async () => {
  for (const condition of [ANY, NONE]) {
    const update = { order: START_FIRST, failureAction: ROLLBACK };
    const spec = {
      ...replicas(1),
      ...restart(condition),
      update,
      rollback: { order: START_FIRST },
    };
    const fleet = await running('a', spec);
    for (const isBad of [true, true, false]) {
      fleet.rejects = () => isBad;
      void fleet.apply('b', spec);
      await fleet.pass(60_000);
      assert.equal(stateOf(fleet), isBad ? ROLLBACK_COMPLETED : COMPLETED, fleet.print());
      assert.deepEqual([fleet.running(isBad ? 'a' : 'b'), fleet.running()], [1, 1]);
    }
  }
});

test('[SVC117] an update succeeds if its new task exits with 0 and the old task was waiting for a restart', async () => {
  const spec = { ...replicas(1), ...restart(ON_FAILURE, 60_000) };
  const fleet = await running('crash 100', spec);
  void fleet.apply('done 100', spec);
  await fleet.pass(60_000);
  assert.equal(fleet.service?.updateStatus?.message, 'update completed', fleet.print());
});

test('[SVC10] a new leader still knows that a failed task had never become healthy', async () => {
  const update = { parallelism: 1, delay: durationOf(60_000), failureAction: CONTINUE };
  const spec = { ...replicas(2), ...restart(NONE), update };
  const fleet = await running('a', spec);
  const before = new Set(fleet.wanted);
  void fleet.apply('late 30000', spec);
  await fleet.pass(20_000);
  const tried = fleet.wanted.find((id) => !before.has(id)) ?? assert.fail();
  await fleet.write((tx) => tx.tasks.patch(tried, { message: 'starting' }));
  fleet.endTask(tried, TaskState.FAILED);
  await fleet.pass(1000);
  fleet.begin();
  await fleet.pass(200_000);
  assert.equal(fleet.service?.updateStatus?.message, 'update completed; 1 of 2 tasks failed');
});

test('[SVC6] a start-first update fails if the new task loses its node and is not restarted', async () => {
  const spec = { ...replicas(1), ...restart(NONE), update: { order: START_FIRST } };
  const fleet = await running('a', spec, 2);
  void fleet.apply('late 30000', spec);
  await fleet.pass(1000);
  fleet.setNode('n2', DOWN, ACTIVE);
  await fleet.pass(60_000);
  assert.deepEqual([stateOf(fleet), fleet.running('a')], [PAUSED, 1], fleet.print());
});

test('[SVC12] scaling down removes ended slots before running ones, regardless of the spread', async () => {
  const spec = restart(NONE);
  const fleet = await running('a', { ...replicas(4), ...spec });
  const alone = fleet.store.view((view) => view.tasks.byNode('n3').map(({ id }) => id));
  assert.equal(alone.length, 1);
  fleet.endTask(alone[0] ?? '', TaskState.FAILED);
  await fleet.pass(1000);
  void fleet.apply('a', { ...replicas(3), ...spec });
  await fleet.pass(10_000);
  assert.equal(fleet.running(), 3, fleet.print());
});
