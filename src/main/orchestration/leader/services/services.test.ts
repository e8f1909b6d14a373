import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import {
  Placement,
  RestartPolicyRestartCondition,
  TaskState,
} from '../../../../shared/wire/gen/types.ts';
import { global, noErrors, replicated, scale, slots, world } from './testing/words.ts';

const { ANY } = RestartPolicyRestartCondition;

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

test('[SVC11] a service with 1,000 replicas gets exactly one task per slot', async () => {
  using w = await world();
  await w.service({ mode: replicated(1000n) });
  for (let i = 0; i < 20; i += 1) await w.settle();
  assert.equal(w.wanted().length, 1000);
  assert.equal(new Set(slots(w.wanted())).size, 1000);
  noErrors(w);
});

test('[SVC11] restarts and scaling work while a new leader is still scanning a large service', async () => {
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

test('[SVC11] a stored replica count above the limit creates no tasks, until the service is scaled to a valid count', async () => {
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

test('[SVC12] scaling down keeps the remaining tasks spread over the nodes', async () => {
  using w = await world();
  await w.node();
  const service = await w.service({ mode: replicated(4n) });
  // Slots 1, 2 and 3 run on node1, and slot 4 on node2.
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

test("[SVC12] scaling down respects the service's pack and affinity preferences", async () => {
  for (const [spreadDescriptor, staying] of [
    ['pack', [2, 3]],
    ['affinity=node.id==node1', [2, 3]],
    ['affinity=node.id==node2', [1, 2]],
  ] as const) {
    using w = await world();
    await w.node();
    const service = await w.service({ mode: replicated(4n) });
    await w.run((fact) => (fact.slot > 1 ? 'node1' : 'node2'));
    const placement = Placement.create({
      preferences: [{ preference: { case: 'spread', value: { spreadDescriptor } } }],
    });
    await w.update(service.id, (spec) => scale(2n)({ ...spec, task: { ...spec.task, placement } }));
    assert.deepEqual(slots(w.wanted()), staying, spreadDescriptor);
  }
});

test('[SVC13] [HIST2] the tasks of a deleted service are stopped and then deleted', async () => {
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

test('[SVC15] a global service has one task on every active node that matches its constraints', async () => {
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

test('[SVC16] a drained node loses its global task, and a paused node keeps its task but gets no new one', async () => {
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
