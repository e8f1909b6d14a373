import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';

const { NONE, ON_FAILURE } = RestartPolicyRestartCondition;

const job = (total: number, concurrent: number, maxAttempts = 0): Init<ServiceSpec> => ({
  mode: {
    case: 'replicatedJob',
    value: { totalCompletions: BigInt(total), maxConcurrent: BigInt(concurrent) },
  },
  task: { restart: { condition: ON_FAILURE, delay: durationOf(1000), maxAttempts } },
});
const everywhere: Init<ServiceSpec> = { mode: { case: 'globalJob', value: {} } };

test('[SVC19] a job runs at most max_concurrent tasks at a time, and completes each slot once', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 1000', job(10, 3));
  let most = 0;
  for (let i = 0; i < 200; i += 1) {
    await fleet.pass(100);
    most = Math.max(most, fleet.wanted.length - fleet.completed);
  }
  assert.equal(fleet.completed, 10, fleet.print());
  assert.equal(fleet.created, 10);
  assert.equal(most, 3);
  const slots = fleet.store.head((view) => view.tasks.byService('web').map(({ slot }) => slot));
  assert.deepEqual(
    slots.toSorted((a, b) => a - b),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
  );
  fleet.begin();
  await fleet.pass(100_000);
  assert.equal(fleet.created, 10, 'a new leader runs nothing again');
});

test("[SVC19] a job's failed task is retried after the delay, and an update runs the job again", async () => {
  const fleet = new Fleet();
  void fleet.apply('crash 500', job(4, 2));
  await fleet.pass(5000);
  assert.ok(fleet.created > 4, `${fleet.created} tasks`);
  assert.equal(fleet.completed, 0);
  for (let run = 0; run < 2; run += 1) {
    const before = fleet.created;
    void fleet.apply('done 1000', job(4, 2));
    await fleet.pass(20_000);
    assert.equal(fleet.completed, 4, fleet.print());
    assert.equal(fleet.created, before + 4);
  }
  const left = fleet.store.head((view) => view.tasks.byService('web').length);
  assert.equal(left, 4, 'tasks of earlier runs are gone');
});

test("[SVC19] a job's slot fails after max_attempts, and the other slots continue", async () => {
  const fleet = new Fleet();
  fleet.store.watch(({ changes }) => {
    for (const { kind, object } of changes) {
      if (kind !== 'task' || object.slot !== 1 || object.state !== TaskState.RUNNING) continue;
      const { id } = object;
      fleet.time.after(10, () => fleet.endTask(id, TaskState.FAILED));
    }
  });
  void fleet.apply('done 1000', job(4, 1, 1));
  await fleet.pass(60_000);
  assert.equal(fleet.completed, 3, fleet.print());
  assert.equal(fleet.created, 5);
});

test("[SVC19] a job's task that is deleted while it runs is replaced, and the job completes", async () => {
  const fleet = new Fleet();
  void fleet.apply('done 1000', job(3, 1));
  await fleet.pass(500);
  fleet.removeTask(fleet.wanted[0] ?? '');
  await fleet.pass(20_000);
  assert.equal(fleet.completed, 3, fleet.print());
  assert.equal(fleet.created, 4);
});

test("[SVC19] a job's tasks on a lost node run elsewhere", async () => {
  const fleet = new Fleet();
  void fleet.apply('done 9000', job(4, 4));
  await fleet.pass(5000);
  fleet.setNode('n1', NodeStatusState.DOWN, NodeSpecAvailability.ACTIVE);
  await fleet.pass(60_000);
  assert.equal(fleet.completed, 4, fleet.print());
});

test('[SVC111] with the restart condition none, a task that a drain interrupts does not run twice', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 9000', { ...job(3, 3), task: { restart: { condition: NONE } } });
  await fleet.pass(5000);
  fleet.setNode('n1', NodeStatusState.READY, NodeSpecAvailability.DRAIN);
  await fleet.pass(60_000);
  assert.deepEqual([fleet.created, fleet.completed], [3, 2], fleet.print());
});

test('[SVC19] a global job runs once on each node, also on one that joins later', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 500', everywhere);
  await fleet.pass(10_000);
  assert.equal(fleet.completed, 3, fleet.print());
  fleet.addNode('n4');
  await fleet.pass(10_000);
  assert.equal(fleet.completed, 4, fleet.print());
  assert.equal(fleet.created, 4);
  void fleet.apply('done 500', everywhere);
  await fleet.pass(10_000);
  assert.equal(fleet.completed, 4, fleet.print());
  assert.equal(fleet.created, 8);
});

for (const [mode, spec] of Object.entries({ replicated: job(3, 3), global: everywhere })) {
  const once = { ...spec, task: { restart: { condition: NONE } } };
  const { READY, DOWN } = NodeStatusState;
  const { ACTIVE, DRAIN } = NodeSpecAvailability;
  const interrupt = async (fleet: Fleet, how: 'drained' | 'down'): Promise<void> => {
    fleet.setNode('n1', how === 'down' ? DOWN : READY, how === 'down' ? ACTIVE : DRAIN);
    await fleet.pass(60_000);
    fleet.setNode('n1', READY, ACTIVE);
    await fleet.pass(60_000);
  };

  test(`[SVC111] a ${mode} job with the restart condition none is not repeated if a node that is now lost may have started its task`, async () => {
    const fleet = new Fleet();
    void fleet.apply('done 9000', once);
    const state = () => fleet.store.head((view) => view.tasks.byNode('n1')[0]?.state ?? 0);
    while (state() < TaskState.ASSIGNED) await fleet.pass(1);
    assert.ok(state() < TaskState.STARTING, fleet.print());
    await interrupt(fleet, 'down');
    assert.deepEqual([fleet.created, fleet.completed], [3, 2], fleet.print());
  });

  for (const how of ['drained', 'down'] as const) {
    test(`[SVC111] a ${mode} job with the restart condition none is not repeated when its ${how} node returns`, async () => {
      const fleet = new Fleet();
      void fleet.apply('done 9000', once);
      await fleet.pass(5000);
      await interrupt(fleet, how);
      assert.deepEqual([fleet.created, fleet.completed], [3, 2], fleet.print());
    });

    test(`[SVC111] a ${mode} job with the restart condition none still runs if its task on a ${how} node never started`, async () => {
      const fleet = new Fleet();
      const annotations = { labels: { 'com.skein.depends-on.db': 'started' } };
      void fleet.apply('done 1000', { ...once, annotations });
      await fleet.pass(5000);
      await interrupt(fleet, how);
      void fleet.apply('a', { mode: { case: 'replicated', value: { replicas: 1n } } }, 'db');
      await fleet.pass(60_000);
      assert.equal(fleet.completed, 3, fleet.print());
    });
  }
}
