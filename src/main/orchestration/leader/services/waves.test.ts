import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Fleet } from './testing/fleet.ts';

/**
 * Updates 150 tasks, 50 at a time, for ten seconds of virtual time. Returns the size of each batch.
 */
async function waves(startMs: Fleet['startMs']): Promise<number[]> {
  const fleet = new Fleet(1n, 1);
  const mode = { case: 'replicated', value: { replicas: 150n } } as const;
  const spec = { mode, update: { parallelism: 50 } };
  void fleet.apply('old', spec);
  await fleet.pass(1000);
  const sizes: number[] = [];
  fleet.store.watch(({ changes }) => {
    const created = changes.filter(({ action }) => action === 'create');
    if (created.length > 0) sizes.push(created.length);
  });
  fleet.startMs = startMs;
  void fleet.apply('late', spec);
  await fleet.pass(10_000);
  assert.deepEqual(fleet.warnings, []);
  return sizes;
}

test("[SVC87] if the tasks of an update's batch start at nearly the same time, the next batch is full-sized", async () => {
  assert.deepEqual(await waves(() => 2000), [50, 50, 50]);
});

test("[SVC87] a task that does not start makes an update's later batches only one task smaller", async () => {
  assert.deepEqual(await waves(({ slot }) => (slot === 1 ? 60_000 : 2000)), [50, 49, 49, 2]);
});

test("[SVC87] if a batch's tasks start one after another, the update begins the next batch without waiting for all of them", async () => {
  const [first, second] = await waves(({ slot }) => slot * 150);
  assert.equal(first, 50);
  assert.ok(second !== undefined && second <= 3, `the second wave has ${second} tasks`);
});
