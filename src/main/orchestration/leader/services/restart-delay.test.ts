/** How soon a crashed task is replaced, and what a crash loop costs, on a simulated clock. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { longTest } from '../../../../../test/support/long.ts';
import { DEFAULTS_LABEL } from '../../../../shared/model/compose-defaults.ts';
import { durationOf } from '../../../../shared/model/time.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from './testing/fleet.ts';

function specOf(defaults: string, delayMs?: number, replicas = 1): Init<ServiceSpec> {
  const delay = delayMs === undefined ? undefined : durationOf(delayMs);
  return {
    annotations: { labels: { [DEFAULTS_LABEL]: defaults } },
    task: { restart: { condition: RestartPolicyRestartCondition.ANY, delay } },
    mode: { case: 'replicated', value: { replicas: BigInt(replicas) } },
  };
}

/** Fails the only task, and checks when its replacement runs. */
async function assertDelay(fleet: Fleet, delayMs: number): Promise<void> {
  fleet.endTask(fleet.wanted[0] ?? assert.fail(), TaskState.FAILED);
  await fleet.pass(Math.max(delayMs, 10));
  assert.equal(fleet.running(), 0, fleet.print());
  await fleet.pass(250);
  assert.equal(fleet.running(), 1, fleet.print());
}

for (const [defaults, ownMs, lastsMs, delayMs] of [
  ['compose', undefined, 10_100, 0],
  ['compose', undefined, 9900, 5000],
  ['compose', 5000, 60_000, 5000],
  ['swarm', undefined, 60_000, 5000],
  ['swarm', 100, 1100, 100],
  ['swarm', 100, 900, 500],
] as const) {
  test(`[SVC2] [SVC102] ${defaults} defaults, delay ${ownMs ?? 'unset'}: a task that lasts ${lastsMs} ms is replaced after ${delayMs} ms`, async () => {
    const fleet = new Fleet();
    void fleet.apply('app', specOf(defaults, ownMs));
    await fleet.pass(lastsMs);
    await assertDelay(fleet, delayMs);
  });
}

test('[SVC102] after a long-running task crashes, only the first restart is immediate', async () => {
  const fleet = new Fleet();
  void fleet.apply('app', specOf('compose'));
  await fleet.pass(60_000);
  for (const delayMs of [0, 5000, 5000, 5000]) await assertDelay(fleet, delayMs);
});

test('[SVC102] a task that never became healthy gets the restart delay, however long it was starting', async () => {
  const fleet = new Fleet();
  void fleet.apply('late 600000', specOf('compose'));
  await fleet.pass(60_000);
  const [id = assert.fail()] = fleet.wanted;
  void fleet.store.update((tx) => tx.tasks.patch(id, { message: 'starting' }));
  fleet.startMs = () => 0;
  await assertDelay(fleet, 5000);
});

async function assertBoundedLoops(replicas: number): Promise<void> {
  for (const [ownMs, runsMs, periodMs] of [
    [undefined, 0, 5000],
    [undefined, 5000, 5000],
    [undefined, 10_000, 10_000],
    [0, 0, 500],
    [0, 1000, 1000],
  ] as const) {
    const fleet = new Fleet(1n, 1);
    void fleet.apply(`crash ${runsMs}`, specOf('compose', ownMs, replicas));
    await fleet.pass(4 * periodMs);
    // The first task, and at most one more in each period.
    const each = fleet.created / replicas;
    assert.ok(each >= 3 && each <= 5, `${each} tasks a replica, which run for ${runsMs} ms`);
  }
}

test('[SVC2] [SVC102] a crash loop creates tasks at a bounded rate', () => assertBoundedLoops(3));

longTest(
  '[SVC2] [SVC102] a crash loop of a thousand replicas creates tasks at a bounded rate',
  () => assertBoundedLoops(1000),
);
