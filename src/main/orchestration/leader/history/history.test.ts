import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { RestartPolicyRestartCondition } from '../../../../shared/wire/gen/types.ts';
import { noErrors, replicated, world } from '../services/testing/words.ts';

const { ANY } = RestartPolicyRestartCondition;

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
