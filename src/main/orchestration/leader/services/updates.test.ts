import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import {
  RestartPolicyRestartCondition,
  TaskState,
  UpdateConfigFailureAction,
  UpdateConfigUpdateOrder,
  UpdateStatusUpdateState,
} from '../../../../shared/wire/gen/types.ts';
import { global, idsOf, image, noErrors, replicated, slots, world } from './testing/words.ts';
import { type Fact } from './testing/world.ts';

const { NONE, ANY } = RestartPolicyRestartCondition;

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

test('[SVC5] an update replaces unassigned tasks at once', async () => {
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

test('[SVC5] an update with unlimited parallelism replaces more tasks than fit in one raft entry', async () => {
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

test('[SVC7] a start-first update always keeps a task running', async () => {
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
  // The old task stays until the new one has passed the monitor period.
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

test('[SVC7] a start-first update of a replicated or global service completes without reducing the running tasks', async () => {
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

test('[SVC7] with start-first, an old task is stopped only once its replacement runs', async () => {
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

test('[SVC18] a rollback completes even if its tasks fail too and are not restarted', async () => {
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
      await w.run(); // Give the old tasks time to stop.
      await w.pass(250);
    }
    const { updateStatus } = w.store.view((v) => v.services.get(service.id)) ?? {};
    assert.equal(updateStatus?.state, UpdateStatusUpdateState.ROLLBACK_COMPLETED);
    assert.ok(w.tasks().length <= 6, `${w.tasks().length} tasks`);
    noErrors(w);
  }
});

test('[SVC112] an update starts the new version in slots whose old task has ended permanently', async () => {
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

test('[SVC16] a paused node keeps its global task through an update, without blocking it', async () => {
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
