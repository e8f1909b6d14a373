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

/** Twenty seconds after the start: who goes by the plain pauses has tried three times, and does next at 35 s. */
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

/** What the tasks of a slot say, the newest first. */
const tries = (fleet: Fleet, slot: number): string[] =>
  fleet.store.view(({ tasks }) => newestFirst(tasks.bySlot('web', slot)).map((row) => row.message));

test('[SVC24] while the canaries fail the others try once a minute, and say so', async () => {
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
  test(`[SVC24] all follow the first canary that starts, under ${leader} leader`, async () => {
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

test('[SVC24] a repaired image waits for no canary of the broken one', async () => {
  const fleet = await failing();
  void fleet.apply('there', { ...LARGE, update: { parallelism: 0 } });
  await fleet.pass(1000);
  assert.equal(fleet.running('there'), REPLICAS);
});

test('[SVC24] nobody waits where one canary runs, the service is small, or attempts are counted', async () => {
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

test('[SVC24] a restart delay above a minute holds for all', async () => {
  const restart = { condition: ANY, delay: durationOf(90_000) };
  const fleet = await failing({ ...LARGE, task: { restart } });
  await fleet.pass(65_000);
  assert.deepEqual(tries(fleet, 50), ['retrying after 1m30s']);
});
