import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Config } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../shared/wire/gen/types.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { durationOf } from '../../../shared/model/time.ts';
import { World, type Fact } from './testing/world.ts';

const replicated = (replicas: bigint) => ({ case: 'replicated', value: { replicas } }) as const;
const global = { case: 'global', value: {} } as const;
const { NONE, ON_FAILURE, ANY } = RestartPolicyRestartCondition;

const scale =
  (replicas: bigint) =>
  (spec: ServiceSpec): ServiceSpec => ({ ...spec, mode: replicated(replicas) });
const image =
  (name: string) =>
  (spec: ServiceSpec): ServiceSpec => {
    const { runtime } = spec.task;
    if (runtime?.case !== 'container') return spec;
    const value = { ...runtime.value, image: name };
    return { ...spec, task: { ...spec.task, runtime: { case: 'container', value } } };
  };

const slots = (facts: readonly Fact[]): number[] => facts.map((fact) => fact.slot);
const idsOf = (facts: readonly Fact[]): string[] => facts.map((fact) => fact.id);

async function world(): Promise<World> {
  const made = new World();
  await made.cluster();
  await made.node();
  made.lead();
  return made;
}

function noErrors(w: World): void {
  assert.deepEqual(w.errors, []);
}

test('[SVC11] slots are filled from the lowest number up', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(3n) });
  await w.run();
  assert.deepEqual(slots(w.running()), [1, 2, 3]);
  await w.update(service.id, scale(5n));
  await w.run();
  assert.deepEqual(slots(w.running()), [1, 2, 3, 4, 5]);
  noErrors(w);
});

test('[SVC11] many tasks come in many short turns', async () => {
  using w = await world();
  await w.service({ mode: replicated(1000n) });
  for (let i = 0; i < 20; i += 1) await w.settle();
  assert.equal(w.wanted().length, 1000);
  assert.equal(new Set(slots(w.wanted())).size, 1000);
  noErrors(w);
});

test('[SVC11] a service of many tasks is looked at in many turns, restarts in between', async () => {
  using w = await world();
  const restart = { condition: ANY, maxAttempts: 3, delay: durationOf(0) };
  const service = await w.service({ mode: replicated(1200n), task: { restart } });
  for (let i = 0; i < 4; i += 1) await w.run();
  assert.equal(w.running().length, 1200);
  w.stop();
  w.lead();
  const ends = w.running().filter((_, i) => i % 100 === 0);
  await Promise.all(ends.map((fact) => w.end(fact.id)));
  await w.update(service.id, scale(1210n));
  await w.pass(500);
  for (let i = 0; i < 3; i += 1) await w.run();
  assert.deepEqual(
    slots(w.running()),
    Array.from({ length: 1210 }, (_, i) => i + 1),
  );
  noErrors(w);
});

test('[SVC11] a stored count that no service may have changes nothing, until the service is scaled', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(3n) });
  await w.run();
  await w.update(service.id, scale(2n ** 53n - 1n));
  await w.run();
  assert.deepEqual(slots(w.running()), [1, 2, 3]);
  await w.update(service.id, scale(4n));
  await w.run();
  assert.deepEqual(slots(w.running()), [1, 2, 3, 4]);
  noErrors(w);
});

test('[SVC12] scaling down keeps the spread and what runs', async () => {
  using w = await world();
  await w.node();
  const service = await w.service({ mode: replicated(4n) });
  // Slots 1, 2 and 3 stand on node1, slot 4 on node2.
  await w.run((fact) => (fact.slot < 4 ? 'node1' : 'node2'));
  await w.update(service.id, scale(2n));
  assert.deepEqual(slots(w.wanted()), [1, 4]);
  const going = w.tasks().filter((task) => task.desired === TaskState.REMOVE);
  assert.deepEqual(slots(going), [2, 3]);
  await w.run();
  await w.pass(500);
  assert.deepEqual(slots(w.tasks()), [1, 4]);
  await w.update(service.id, scale(3n));
  assert.deepEqual(slots(w.wanted()), [1, 2, 4]);
  noErrors(w);
});

test('[SVC13] [HIST2] tasks of a deleted service end and vanish', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(3n) });
  await w.run();
  await w.store.update((tx) => tx.services.remove(service.id));
  await w.settle();
  assert.deepEqual(new Set(w.tasks().map((t) => t.desired)), new Set([TaskState.REMOVE]));
  assert.equal(w.tasks().length, 3);
  await w.run();
  await w.pass(500);
  assert.deepEqual(w.tasks(), []);
  noErrors(w);
});

test('[SVC13] tasks with the largest spec are scaled down and deleted like others', async () => {
  using w = await world();
  const value = { image: 'a', env: [`A=${'x'.repeat(690_000)}`] };
  const task = { runtime: { case: 'container', value } } as const;
  const service = await w.service({ mode: replicated(8n), task });
  await w.run();
  assert.equal(w.running().length, 8);
  await w.update(service.id, scale(3n));
  await w.settle();
  assert.equal(w.wanted().length, 3);
  await w.store.update((tx) => tx.services.remove(service.id));
  await w.settle();
  assert.deepEqual(new Set(w.tasks().map((t) => t.desired)), new Set([TaskState.REMOVE]));
  noErrors(w);
});

test('[SVC14] a deleted task is replaced', async () => {
  using w = await world();
  await w.service({ mode: replicated(2n) });
  await w.run();
  const [first] = w.running();
  await w.store.update((tx) => tx.tasks.remove(first?.id ?? ''));
  await w.settle();
  assert.deepEqual(slots(w.wanted()), [1, 2]);
  assert.notEqual(w.wanted()[0]?.id, first?.id);
});

test('[SVC2] a replacement waits for its delay and for the old task', async () => {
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

test('[SVC2] replacements start that were written late, for the turns were full of other writes', async () => {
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

test('[SVC2] a replacement starts when the task that it waits for is deleted', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(1n) });
  await w.run();
  await w.update(service.id, image('another'));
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

test('[SVC1] the restart condition decides, and a task that ended for good keeps its slot', async () => {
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

test('[SVC3] two attempts give two replacements and none after, for a new leader too', async () => {
  using w = await world();
  const restart = { condition: ANY, maxAttempts: 2, delay: durationOf(0) };
  await w.service({ mode: replicated(1n), task: { restart } });
  for (let i = 0; i < 2; i += 1) {
    await w.run();
    await w.end(w.running()[0]?.id ?? '');
    await w.pass(250);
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

test('[SVC3] within a window old attempts are forgotten', async () => {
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
    await w.pass(250);
    await w.run();
    assert.equal(w.running().length, 1, `restart ${i}`);
  }
  await w.end(w.running()[0]?.id ?? '');
  await w.pass(2000);
  assert.equal(w.wanted().length, 0);
});

test('[SVC1] the tasks of a node that is lost or drained are replaced without delay', async () => {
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

test('[SVC1] an unknown node keeps its tasks', async () => {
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

test('[SVC10] a new leader goes on with delayed starts', async () => {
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

test('[SVC15] every eligible node that matches has one task', async () => {
  using w = await world();
  await w.node({ spec: { annotations: { labels: { disk: 'ssd' } } } });
  await w.node({ spec: { availability: NodeSpecAvailability.DRAIN } });
  await w.service({
    mode: global,
    task: { placement: { constraints: ['node.labels.disk==ssd'] } },
  });
  assert.deepEqual(
    w.wanted().map((t) => t.nodeId),
    ['node2'],
  );
  await w.node({ spec: { annotations: { labels: { disk: 'ssd' } } } });
  await w.settle();
  assert.deepEqual(
    w
      .wanted()
      .map((t) => t.nodeId)
      .toSorted(),
    ['node2', 'node4'],
  );
  noErrors(w);
});

test('[SVC16] a node that may no longer have the task loses it; a paused one keeps it', async () => {
  using w = await world();
  await w.node();
  await w.node();
  await w.service({ mode: global });
  await w.run();
  const on = (): string[] =>
    w
      .wanted()
      .map((t) => t.nodeId)
      .toSorted();
  assert.deepEqual(on(), ['node1', 'node2', 'node3']);
  const { DRAIN, PAUSE } = NodeSpecAvailability;
  await w.patchNode('node1', (n) => ({ ...n, spec: { ...n.spec, availability: DRAIN } }));
  await w.patchNode('node2', (n) => ({ ...n, spec: { ...n.spec, availability: PAUSE } }));
  assert.deepEqual(on(), ['node2', 'node3']);
  const ended = w.wanted().find((t) => t.nodeId === 'node2');
  await w.end(ended?.id ?? '');
  await w.pass(6000);
  assert.deepEqual(on(), ['node3']);
  noErrors(w);
});

test('[SVC5] an update replaces one slot after the other and completes', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(3n) });
  await w.run();
  const old = new Set(w.running().map((t) => t.id));
  await w.update(service.id, image('busybox:2'));
  const status = () => w.store.view((v) => v.services.get(service.id)?.updateStatus);
  assert.equal(status()?.state, UpdateStatusUpdateState.UPDATING);
  assert.equal(status()?.message, 'update in progress');
  assert.equal(w.wanted().filter((t) => !old.has(t.id)).length, 1);
  let inFlightMax = 0;
  const unwatch = w.store.watch(() => {
    const inFlight = w.wanted().filter((t) => t.state < TaskState.RUNNING).length;
    inFlightMax = Math.max(inFlightMax, inFlight);
  });
  for (let i = 0; i < 4; i += 1) {
    await w.run();
    await w.pass(250);
  }
  unwatch();
  assert.equal(inFlightMax, 1);
  assert.equal(w.running().filter((t) => !old.has(t.id)).length, 3);
  assert.equal(status()?.state, UpdateStatusUpdateState.UPDATING);
  await w.pass(6000);
  assert.equal(status()?.state, UpdateStatusUpdateState.COMPLETED);
  assert.equal(status()?.message, 'update completed');
  noErrors(w);
});

test('[SVC5] an update of tasks that no node has yet replaces them at once', async () => {
  using w = await world();
  const service = await w.service({ mode: replicated(1n) });
  const [old] = w.wanted();
  await w.update(service.id, image('busybox:2'));
  const [task, ...more] = w.wanted();
  assert.deepEqual(more, []);
  assert.notEqual(task?.id, old?.id);
  assert.equal(task?.desired, TaskState.RUNNING);
  noErrors(w);
});

test('[SVC5] an update of all at once replaces more tasks than one entry of the log can hold', async () => {
  using w = await world();
  const count = 1200;
  const container = { image: 'busybox', env: [`TEXT=${'x'.repeat(4000)}`] };
  const service = await w.service({
    mode: replicated(BigInt(count)),
    task: { runtime: { case: 'container', value: container } },
    update: { parallelism: 0, monitor: durationOf(1000) },
  });
  for (let i = 0; i < 4; i += 1) await w.run();
  const old = new Set(w.running().map((t) => t.id));
  assert.equal(old.size, count);
  await w.update(service.id, image('busybox:2'));
  for (let i = 0; i < 8; i += 1) {
    await w.run();
    await w.pass(250);
  }
  const fresh = w.running().filter((t) => !old.has(t.id));
  assert.equal(new Set(slots(fresh)).size, count);
  assert.equal(w.wanted().length, count);
  await w.pass(2000);
  const { updateStatus } = w.store.view((v) => v.services.get(service.id)) ?? {};
  assert.equal(updateStatus?.state, UpdateStatusUpdateState.COMPLETED);
  noErrors(w);
});

test('[SVC7] start-first never has less than one running', async () => {
  using w = await world();
  const service = await w.service({
    mode: replicated(1n),
    update: { parallelism: 1, order: UpdateConfigUpdateOrder.START_FIRST },
  });
  await w.run();
  const [old] = w.running();
  await w.update(service.id, image('busybox:2'));
  assert.equal(w.wanted().length, 2);
  assert.ok(w.wanted().some((t) => t.id === old?.id));
  await w.run();
  // The old one stays until the new one is proven.
  await w.pass(4500);
  assert.equal(w.running().length, 2);
  await w.pass(1000);
  await w.run();
  assert.equal(w.running().length, 1);
  assert.notEqual(w.running()[0]?.id, old?.id);
  noErrors(w);
});

test('[SVC18] a failing update pauses or rolls back', async () => {
  for (const [failureAction, state, message] of [
    [UpdateConfigFailureAction.PAUSE, UpdateStatusUpdateState.PAUSED, 'update paused'],
    [
      UpdateConfigFailureAction.ROLLBACK,
      UpdateStatusUpdateState.ROLLBACK_STARTED,
      'update rolled back',
    ],
  ] as const) {
    using w = await world();
    const service = await w.service({
      mode: replicated(2n),
      update: { parallelism: 1, failureAction },
    });
    await w.run();
    const old = new Set(w.running().map((t) => t.id));
    await w.update(service.id, image('missing'));
    const fresh = w.wanted().find((t) => !old.has(t.id));
    await w.run();
    await w.end(fresh?.id ?? '', TaskState.REJECTED);
    const now = w.store.view((v) => v.services.get(service.id));
    assert.equal(now?.updateStatus?.state, state);
    assert.equal(
      now?.updateStatus?.message,
      `${message} due to failure or early termination of task ${fresh?.id}`,
    );
    noErrors(w);
  }
});

test('[HIST1] each slot keeps its history limit, and a new limit holds at once', async () => {
  using w = await world();
  const restart = { condition: ANY, delay: durationOf(0) };
  await w.service({ mode: replicated(1n), task: { restart } });
  for (let i = 0; i < 8; i += 1) {
    await w.run();
    await w.end(w.running()[0]?.id ?? '');
    await w.pass(500);
  }
  await w.run();
  await w.pass(500);
  assert.equal(w.tasks().length, 5);
  assert.equal(w.running().length, 1);
  await w.store.update((tx) => {
    const cluster = tx.clusters.get('cluster');
    if (cluster === undefined) return;
    const spec = { ...cluster.spec, orchestration: { taskHistoryRetentionLimit: 0 } };
    tx.clusters.update({ ...cluster, spec });
  });
  await w.pass(500);
  assert.equal(w.tasks().length, 1);
  assert.equal(w.running().length, 1);
  noErrors(w);
});

test('[HIST1] fewer attempts shorten the history also of a slot that the update leaves alone', async () => {
  using w = await world();
  const restart = { condition: ANY, delay: durationOf(0), maxAttempts: 0, window: undefined };
  const service = await w.service({ mode: { case: 'global', value: {} }, task: { restart } });
  const onFirst = () => w.store.view((view) => view.tasks.byNode('node1'));
  for (let i = 0; i < 5; i += 1) {
    await w.run();
    await w.endAll(w.running().map(({ id }) => id));
    await w.pass(500);
  }
  await w.run();
  await w.pass(500);
  assert.equal(onFirst().length, 5);
  const availability = NodeSpecAvailability.PAUSE;
  await w.patchNode('node1', (node) => ({ ...node, spec: { ...node.spec, availability } }));
  await w.update(service.id, (spec) => ({
    ...spec,
    task: { ...spec.task, restart: { ...restart, maxAttempts: 1 } },
  }));
  await w.pass(500);
  assert.equal(onFirst().length, 2);
  noErrors(w);
});

test('[CON1] a label that goes takes the task with it, and it runs elsewhere', async () => {
  using w = await world();
  const labels = { annotations: { labels: { disk: 'ssd' } } };
  await w.node({ spec: labels });
  await w.service({
    mode: replicated(1n),
    task: { placement: { constraints: ['node.labels.disk==ssd'] } },
  });
  await w.run(() => 'node2');
  await w.patchNode('node2', (n) => ({
    ...n,
    spec: { ...n.spec, annotations: { ...n.spec.annotations, labels: {} } },
  }));
  const rejected = w.tasks().find((t) => t.state === TaskState.REJECTED);
  assert.equal(rejected?.err, 'assigned node no longer meets constraints');
  const message = w.store.view((v) => v.tasks.get(rejected?.id ?? '')?.message);
  assert.equal(message, 'task rejected by constraint enforcer');
  assert.equal(w.wanted().length, 1);
  noErrors(w);
});

test('[SVC2] what can’t be prepared is tried again after the delay, each time after a longer one', async () => {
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
    assert.equal(message, 'tried again 32s later');
    noErrors(w);
  }
});

test('[SVC2] without any delay, what can’t be prepared is not tried without a pause; a new leader waits too', async () => {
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

test('[SVC2] delays longer than a timer can hold are kept', async () => {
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

test('[SVC7] a start-first update comes to its end, also of a global service', async () => {
  for (const mode of [replicated(1n), replicated(4n), global]) {
    using w = await world();
    await w.node();
    const update = {
      parallelism: 1,
      order: UpdateConfigUpdateOrder.START_FIRST,
      monitor: durationOf(1000),
    };
    const service = await w.service({ mode, update });
    await w.run();
    const old = w.running();
    let least = old.length;
    w.store.watch(() => (least = Math.min(least, w.running().length)));
    await w.update(service.id, image('busybox:2'));
    for (let i = 0; i < 10; i += 1) {
      await w.run();
      await w.pass(500);
    }
    const { updateStatus } = w.store.view((v) => v.services.get(service.id)) ?? {};
    assert.equal(updateStatus?.state, UpdateStatusUpdateState.COMPLETED);
    assert.equal(least, old.length);
    assert.equal(w.running().length, old.length);
    assert.ok(w.wanted().every(({ id }) => old.every((task) => task.id !== id)));
    assert.equal(w.tasks().length, 2 * old.length);
    noErrors(w);
  }
});

test('[SVC7] with start-first an old task ends only when its successor runs', async () => {
  for (const condition of [ANY, NONE]) {
    using w = await world();
    const service = await w.service({
      mode: replicated(2n),
      task: { restart: { condition } },
      update: {
        parallelism: 1,
        order: UpdateConfigUpdateOrder.START_FIRST,
        failureAction: UpdateConfigFailureAction.CONTINUE,
        monitor: durationOf(1000),
      },
    });
    await w.run();
    const old = w.running();
    await w.update(service.id, image('missing'));
    const isOld = ({ id }: Fact): boolean => old.some((task) => task.id === id);
    for (let i = 0; i < 40; i += 1) {
      const tries = w.wanted().filter((task) => !isOld(task) && task.state <= TaskState.RUNNING);
      await w.endAll(idsOf(tries), TaskState.REJECTED);
      await w.pass(250);
    }
    assert.deepEqual(w.running(), old);
    assert.ok(w.tasks().length <= 6, `${w.tasks().length} tasks`);
    assert.deepEqual(new Set(slots(w.tasks().filter((task) => !isOld(task)))), new Set([1, 2]));
    const { updateStatus } = w.store.view((v) => v.services.get(service.id)) ?? {};
    assert.equal(updateStatus?.state, UpdateStatusUpdateState.COMPLETED);
    assert.equal(updateStatus?.message, 'update completed; 2 of 2 tasks failed');
    noErrors(w);
  }
});

test('[SVC18] a rollback of tasks that are not restarted and fail too comes to an end', async () => {
  for (const mode of [replicated(2n), global]) {
    using w = await world();
    const monitor = durationOf(1000);
    const { ROLLBACK, CONTINUE } = UpdateConfigFailureAction;
    const service = await w.service({
      mode,
      task: { restart: { condition: NONE } },
      update: { parallelism: 1, failureAction: ROLLBACK, monitor },
      rollback: { parallelism: 1, failureAction: CONTINUE, monitor },
    });
    await w.run();
    await w.update(service.id, image('missing'));
    for (let i = 0; i < 40; i += 1) {
      const fresh = w.wanted().filter((task) => task.state < TaskState.RUNNING);
      await w.endAll(fresh.map(({ id }) => id));
      await w.run(); // The old tasks stop.
      await w.pass(250);
    }
    const { updateStatus } = w.store.view((v) => v.services.get(service.id)) ?? {};
    assert.equal(updateStatus?.state, UpdateStatusUpdateState.ROLLBACK_COMPLETED);
    assert.ok(w.tasks().length <= 6, `${w.tasks().length} tasks`);
    noErrors(w);
  }
});

test('[SVC5] an update starts the new version where the old one has ended for good', async () => {
  for (const mode of [replicated(2n), global]) {
    using w = await world();
    const service = await w.service({ mode, task: { restart: { condition: NONE } } });
    await w.run();
    const old = w.running();
    await w.endAll(
      old.map(({ id }) => id),
      TaskState.COMPLETE,
    );
    await w.pass(1000);
    assert.deepEqual(w.wanted(), []);
    await w.update(service.id, image('busybox:2'));
    await w.pass(1000);
    await w.run();
    assert.equal(w.running().length, old.length);
    noErrors(w);
  }
});

test('[SVC16] a paused node keeps its global task through an update, and holds nobody up', async () => {
  using w = await world();
  await w.node();
  await w.node();
  const update = { parallelism: 1, monitor: durationOf(1000) };
  const service = await w.service({ mode: global, update });
  await w.run();
  const { PAUSE, ACTIVE } = NodeSpecAvailability;
  await w.patchNode('node1', (n) => ({ ...n, spec: { ...n.spec, availability: PAUSE } }));
  const old = new Map(w.running().map(({ nodeId, id }) => [nodeId, id]));
  const kept = (): string[] =>
    w.running().flatMap(({ nodeId, id }) => (old.get(nodeId) === id ? nodeId : []));
  await w.update(service.id, image('busybox:2'));
  const update3s = async (): Promise<void> => {
    for (let i = 0; i < 6; i += 1) {
      await w.run();
      await w.pass(500);
    }
  };
  await update3s();
  assert.deepEqual(kept(), ['node1']);
  assert.equal(w.running().length, 3);
  const status = () => w.store.view((v) => v.services.get(service.id)?.updateStatus);
  assert.equal(status()?.state, UpdateStatusUpdateState.COMPLETED);
  await w.patchNode('node1', (n) => ({ ...n, spec: { ...n.spec, availability: ACTIVE } }));
  await update3s();
  assert.deepEqual(kept(), []);
  assert.equal(w.running().length, 3);
  noErrors(w);
});
