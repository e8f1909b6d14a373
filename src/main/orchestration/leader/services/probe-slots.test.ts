import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf } from '../../../../shared/model/time.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { RestartPolicyRestartCondition } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { newestFirst } from './core/tasks.ts';
import { Fleet, imageOf } from './testing/fleet.ts';
import { replicated } from './testing/words.ts';

const REPLICAS = 120;
const LARGE = { mode: replicated(BigInt(REPLICAS)) };
const { ANY } = RestartPolicyRestartCondition;

/**
 * Runs a service whose tasks are rejected for 20 s. By then a slot with the normal backoff has
 * tried three times, and its next attempt is due at 35 s.
 */
async function failing(
  spec: Init<ServiceSpec> = LARGE,
  rejects: Fleet['rejects'] = (row) => imageOf(row) === 'missing',
): Promise<Fleet> {
  const fleet = new Fleet();
  fleet.rejects = rejects;
  void fleet.apply('missing', spec);
  await fleet.pass(20_000);
  return fleet;
}

/** The status messages of a slot's tasks, newest first. */
const tries = (fleet: Fleet, slot: number): string[] =>
  fleet.store.view(({ tasks }) => newestFirst(tasks.bySlot('web', slot)).map((row) => row.message));

test('[SVC24] while the first ten slots fail to prepare, the others retry once a minute and report that', async () => {
  const fleet = await failing();
  assert.equal(fleet.created, REPLICAS + 2 * 10);
  assert.equal(tries(fleet, 10)[0], 'retrying after 20s');
  assert.deepEqual(tries(fleet, 11), [
    'retrying after 1m, sooner if one of the first 10 replicas starts',
  ]);
  await fleet.pass(42_000);
  assert.equal(fleet.created, 2 * REPLICAS + 2 * 10);
});

for (const leader of ['the same', 'a new']) {
  test(`[SVC24] all slots retry at once when a task starts in one of the first ten slots, under ${leader} leader`, async () => {
    const fleet = await failing();
    if (leader === 'a new') fleet.begin();
    fleet.rejects = ({ slot }) => slot < 10;
    await fleet.pass(14_000);
    assert.equal(fleet.running(), 0);
    await fleet.pass(3000);
    assert.equal(fleet.running(), REPLICAS - 9);
    assert.deepEqual(fleet.warnings, []);
  });
}

test('[SVC24] an update to a working image does not wait for the backoff of the broken one', async () => {
  const fleet = await failing();
  void fleet.apply('there', { ...LARGE, update: { parallelism: 0 } });
  await fleet.pass(1000);
  assert.equal(fleet.running('there'), REPLICAS);
});

test('[SVC24] retries are not slowed to once a minute if one of the first ten slots has a running task, the service is small, or max_attempts is set', async () => {
  const fleets = [
    await failing(LARGE, ({ slot }) => slot !== 7),
    await failing({ mode: replicated(100n) }),
    await failing({ ...LARGE, task: { restart: { condition: ANY, maxAttempts: 5 } } }),
  ];
  assert.deepEqual(
    fleets.map((fleet) => tries(fleet, 50).length),
    [3, 3, 3],
  );
});

test('[SVC24] a restart delay above a minute applies to all slots', async () => {
  const restart = { condition: ANY, delay: durationOf(90_000) };
  const fleet = await failing({ ...LARGE, task: { restart } });
  await fleet.pass(65_000);
  assert.deepEqual(tries(fleet, 50), ['retrying after 1m30s']);
});
