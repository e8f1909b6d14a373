import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import { Config } from '../../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import { global, idsOf, image, noErrors, replicated, world } from './testing/words.ts';

const { NONE, ON_FAILURE, ANY } = RestartPolicyRestartCondition;

test('[SVC2] [SVC113] a replacement waits for the restart delay and for the old task to stop', async () => {
  using w = await world();
  await w.service({ mode: replicated(1n) });
  await w.run();
  const [first] = w.running();
  await w.end(first?.id ?? '');
  const fresh = w.wanted();
  assert.deepEqual(
    fresh.map((t) => [t.slot, t.desired]),
    [[1, TaskState.READY]],
  );
  assert.equal(w.tasks().find((t) => t.id === first?.id)?.desired, TaskState.SHUTDOWN);
  await w.run();
  await w.pass(4500);
  assert.equal(w.wanted()[0]?.desired, TaskState.READY);
  await w.pass(750);
  assert.equal(w.wanted()[0]?.desired, TaskState.RUNNING);
  await w.run();
  assert.equal(w.running().length, 1);
  noErrors(w);
});

test('[SVC2] a task that ran for a second is restarted without the minimum delay, but a configured delay still applies', async () => {
  for (const [delayMs, first] of [
    [0, TaskState.RUNNING],
    [300, TaskState.READY],
  ] as const) {
    using w = await world();
    const restart = { condition: ANY, delay: durationOf(delayMs) };
    await w.service({ task: { restart }, mode: replicated(1n) });
    await w.run();
    await w.pass(1000);
    await w.end(w.running()[0]?.id ?? '');
    assert.equal(w.wanted()[0]?.desired, first);
    await w.pass(750);
    await w.run();
    await w.end(w.running()[0]?.id ?? '');
    assert.equal(w.wanted()[0]?.desired, TaskState.READY);
    noErrors(w);
  }
});

test('[SVC2] replacement tasks are started even if other writes delayed their creation', async () => {
  using w = await world();
  const restart = { condition: ANY, delay: durationOf(0) };
  await w.service({ task: { restart }, mode: replicated(200n) });
  await w.run();
  const before = w.running().map(({ id }) => id);
  assert.equal(before.length, 200);
  const ended = w.endAll(before);
  const others = Array.from({ length: 5000 }, (_, i) =>
    Config.create({ id: `config${i}`, spec: { annotations: { name: `config${i}` } } }),
  );
  const written = w.store.batch(others, (tx, config) => tx.configs.create(config));
  await Promise.all([ended, written]);
  await w.pass(1000);
  const wanted = w.wanted();
  assert.equal(wanted.length, 200);
  assert.deepEqual(
    wanted.filter(({ desired }) => desired !== TaskState.RUNNING),
    [],
  );
  noErrors(w);
});

test('[SVC113] a replacement starts when the task that it waits for is deleted', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(1n) });
  await w.run();
  await w.update(service.id, image('another'));
  const next = w.wanted().find(({ desired }) => desired === TaskState.READY);
  await w.store.update((tx) =>
    tx.tasks.patch(next?.id ?? '', { nodeId: 'node1', state: TaskState.READY }),
  );
  await w.settle();
  const old = w.tasks().find(({ desired }) => desired === TaskState.SHUTDOWN);
  assert.deepEqual(
    w.wanted().map(({ desired }) => desired),
    [TaskState.READY],
  );
  await w.store.update((tx) => tx.tasks.remove(old?.id ?? ''));
  await w.settle();
  assert.deepEqual(
    w.wanted().map(({ desired }) => desired),
    [TaskState.RUNNING],
  );
  noErrors(w);
});

test('[SVC1] the restart condition decides whether a task is replaced, and a slot that is not restarted gets no new task', async () => {
  for (const [condition, end, restarts] of [
    [NONE, TaskState.FAILED, false],
    [NONE, TaskState.COMPLETE, false],
    [ON_FAILURE, TaskState.FAILED, true],
    [ON_FAILURE, TaskState.COMPLETE, false],
    [ANY, TaskState.COMPLETE, true],
  ] as const) {
    using w = await world();
    await w.service({ mode: replicated(1n), task: { restart: { condition } } });
    await w.run();
    await w.end(w.running()[0]?.id ?? '', end);
    await w.pass(6000);
    await w.run();
    assert.equal(w.running().length === 1, restarts, `${condition} after ${end}`);
    assert.equal(w.tasks().length, restarts ? 2 : 1);
    noErrors(w);
  }
});

test('[SVC3] max_attempts of 2 allows exactly two replacements, also across a leader change', async () => {
  using w = await world();
  const restart = { condition: ANY, maxAttempts: 2, delay: durationOf(0) };
  await w.service({ mode: replicated(1n), task: { restart } });
  for (let i = 0; i < 2; i += 1) {
    await w.run();
    await w.end(w.running()[0]?.id ?? '');
    await w.pass(750);
  }
  w.stop();
  w.lead();
  await w.run();
  assert.equal(w.running().length, 1);
  await w.end(w.running()[0]?.id ?? '');
  await w.pass(5000);
  await w.run();
  assert.equal(w.wanted().length, 0);
  assert.equal(w.tasks().length, 3);
  noErrors(w);
});

test('[SVC3] failures before the restart window do not count against max_attempts', async () => {
  using w = await world();
  const restart = {
    condition: ANY,
    maxAttempts: 1,
    delay: durationOf(0),
    window: durationOf(10_000),
  };
  await w.service({ mode: replicated(1n), task: { restart } });
  for (let i = 0; i < 3; i += 1) {
    await w.run();
    await w.pass(11_000);
    await w.end(w.running()[0]?.id ?? '');
    await w.pass(750);
    await w.run();
    assert.equal(w.running().length, 1, `restart ${i}`);
  }
  await w.end(w.running()[0]?.id ?? '');
  await w.pass(2000);
  assert.equal(w.wanted().length, 0);
});

test('[SVC110] the tasks of a node that is lost or drained are replaced without delay', async () => {
  using w = await world();
  await w.node();
  await w.service({ mode: replicated(2n) });
  await w.run((fact) => `node${fact.slot}`);
  await w.patchNode('node1', (n) => ({
    ...n,
    status: { ...n.status, state: NodeStatusState.DOWN },
  }));
  assert.deepEqual(
    w.wanted().map((t) => [t.slot, t.desired]),
    [
      [1, TaskState.RUNNING],
      [2, TaskState.RUNNING],
    ],
  );
  await w.run(() => 'node2');
  assert.deepEqual(
    w.running().map((t) => t.nodeId),
    ['node2', 'node2'],
  );
  await w.patchNode('node2', (n) => ({
    ...n,
    spec: { ...n.spec, availability: NodeSpecAvailability.DRAIN },
  }));
  const fresh = w.wanted().filter((t) => t.nodeId === '');
  assert.equal(fresh.length, 2);
  await w.run(() => 'node3');
  await w.pass(250);
  assert.ok(w.wanted().every((t) => t.desired === TaskState.RUNNING));
  noErrors(w);
});

test('[SVC110] a node whose state is UNKNOWN keeps its tasks', async () => {
  using w = await world();
  await w.service({ mode: replicated(1n) });
  await w.run();
  const before = w.running();
  await w.patchNode('node1', (n) => ({
    ...n,
    status: { ...n.status, state: NodeStatusState.UNKNOWN },
  }));
  await w.pass(10_000);
  assert.deepEqual(w.running(), before);
});

test('[SVC10] a new leader starts a waiting task when its restart delay ends', async () => {
  using w = await world();
  await w.service({ mode: replicated(1n) });
  await w.run();
  await w.end(w.running()[0]?.id ?? '');
  await w.run();
  w.stop();
  w.lead();
  await w.pass(4000);
  assert.equal(w.wanted()[0]?.desired, TaskState.READY);
  await w.pass(1500);
  assert.equal(w.wanted()[0]?.desired, TaskState.RUNNING);
});

test('[SVC114] a task that cannot be prepared is retried after the restart delay, which doubles each time', async () => {
  for (const mode of [replicated(1n), global]) {
    using w = await world();
    await w.service({ mode, task: { restart: { condition: ANY, delay: durationOf(2000) } } });
    const startMs = w.env.nowMs();
    const triedAfterMs: number[] = [];
    for (let passedMs = 0; passedMs < 40_000; passedMs += 250) {
      const tries = w.wanted().filter(({ state }) => state <= TaskState.RUNNING);
      triedAfterMs.push(...tries.map(() => w.env.nowMs() - startMs));
      await w.endAll(idsOf(tries), TaskState.REJECTED);
      await w.pass(250);
    }
    assert.deepEqual(triedAfterMs, [0, 2000, 6000, 14_000, 30_000]);
    const [waiting] = w.wanted();
    const message = w.store.view((view) => view.tasks.get(waiting?.id ?? '')?.message);
    assert.equal(message, 'retrying after 32s');
    noErrors(w);
  }
});

test('[SVC114] a task that cannot be prepared backs off even with a restart delay of 0, and across leader changes', async () => {
  using w = await world();
  await w.service({
    mode: replicated(1n),
    task: { restart: { condition: ANY, delay: durationOf(0) } },
  });
  const seen = new Set<string>();
  for (let round = 0; round < 80; round += 1) {
    if (round % 5 === 0) {
      w.stop();
      w.lead();
      await w.settle();
    }
    const [task] = w.wanted().filter(({ state }) => state <= TaskState.RUNNING);
    if (task !== undefined) {
      seen.add(task.id);
      await w.end(task.id, TaskState.REJECTED);
    }
    await w.pass(250);
  }
  assert.ok(seen.size > 2 && seen.size <= 7, `${seen.size} tries in 20 s`);
  noErrors(w);
});

test('[SVC2] restart and update delays longer than the maximum of setTimeout are honoured', async () => {
  const days = 24 * 3_600_000;
  using w = await world();
  const restart = { condition: ANY, delay: durationOf(30 * days) };
  const service = await w.service({
    mode: replicated(2n),
    task: { restart },
    update: { parallelism: 1, delay: durationOf(30 * days) },
  });
  await w.run();
  await w.end(w.running()[0]?.id ?? '');
  await w.run();
  let commits = 0;
  w.store.watch(() => (commits += 1));
  await w.pass(5000);
  assert.equal(commits, 0);
  assert.equal(w.wanted()[0]?.desired, TaskState.READY);
  const old = new Set(w.wanted().map(({ id }) => id));
  await w.update(service.id, image('busybox:2'));
  await w.run();
  await w.pass(5000);
  await w.run();
  assert.equal(w.wanted().filter(({ id }) => !old.has(id)).length, 1);
  await w.leap(31 * days);
  await w.run();
  assert.equal(w.wanted().filter(({ id }) => !old.has(id)).length, 2);
  noErrors(w);
});
