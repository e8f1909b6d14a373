import assert from 'node:assert/strict';
import { test } from 'node:test';
import { durationOf, millisOf } from '../../../../shared/model/time.ts';
import { NodeSpecAvailability, type ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import {
  NodeStatusState,
  Placement,
  RestartPolicyRestartCondition,
} from '../../../../shared/wire/gen/types.ts';
import type { Init } from '../../../../shared/wire/runtime.ts';
import { Fleet } from '../services/testing/fleet.ts';
import { STOPPED_JOB_LABEL } from '../../../../shared/model/stopped.ts';

const { NONE, ON_FAILURE } = RestartPolicyRestartCondition;
const MINUTE = 60_000;

const every = (schedule: string): Init<ServiceSpec> => ({
  annotations: { labels: { 'com.skein.schedule': schedule } },
  mode: { case: 'replicatedJob', value: { totalCompletions: 1n, maxConcurrent: 1n } },
  task: { restart: { condition: NONE, delay: durationOf(0) } },
});
/** Without the times, which a seed moves by milliseconds. */
const notes = (fleet: Fleet): readonly string[] =>
  (fleet.service?.updateStatus?.message ?? '')
    .split('\n')
    .map((note) => note.replaceAll(/\d{4}-\S+T\d\d:(\d\d):\S+Z/g, '$1'));

// The clock begins at 22:13:20.
test('[SCD1] a job runs when its time has come, and not before', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 1000', every('*/10 * * * *'));
  await fleet.pass(6 * MINUTE);
  assert.equal(fleet.created, 0);
  await fleet.pass(MINUTE);
  assert.equal(fleet.created, 1, fleet.print());
  await fleet.pass(30 * MINUTE);
  assert.equal(fleet.created, 4, fleet.print());
  assert.deepEqual(notes(fleet), ['']);
});

test('[SVC73] a stopped job skips its times', async () => {
  const fleet = new Fleet();
  const spec = every('* * * * *');
  const labels = { ...spec.annotations?.labels, [STOPPED_JOB_LABEL]: 'true' };
  void fleet.apply('done 1000', { ...spec, annotations: { labels } });
  await fleet.pass(3 * MINUTE);
  assert.deepEqual([fleet.created, fleet.service?.jobStatus?.lastExecution], [0, undefined]);
});

test('[SCD2] what was missed while nobody led runs once', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 1000', every('*/10 * * * *'));
  await fleet.pass(10 * MINUTE);
  fleet.depose();
  await fleet.pass(45 * MINUTE);
  assert.equal(fleet.created, 1);
  fleet.begin();
  await fleet.pass(MINUTE);
  assert.equal(fleet.created, 2, fleet.print());
  assert.deepEqual(notes(fleet), ['run of 30 missed; started late at 08']);
});

test('[SCD3] [SCD4] what still runs is not run again, and failures are told', async () => {
  const fleet = new Fleet();
  void fleet.apply(`crash ${15 * MINUTE}`, every('*/10 * * * *'));
  await fleet.pass(20 * MINUTE);
  assert.equal(fleet.created, 1, fleet.print());
  assert.deepEqual(notes(fleet), ['run of 30 skipped: the previous run had not finished']);
  await fleet.pass(9 * MINUTE);
  assert.equal(fleet.created, 2, fleet.print());
  assert.match(notes(fleet)[1] ?? '', /^run of 20 failed/);
});

test('[SCD4] a run that has failed is told at once, and once', async () => {
  const fleet = new Fleet();
  void fleet.apply('crash 1000', every('*/10 * * * *'));
  await fleet.pass(7 * MINUTE);
  const recorded = () => notes(fleet).map((note) => note.split(':')[0]);
  assert.deepEqual(recorded(), ['run of 20 failed']);
  fleet.begin();
  await fleet.pass(10 * MINUTE);
  assert.deepEqual(recorded(), ['run of 20 failed', 'run of 30 failed']);
});

test('[SCD3] a run that finds no node is waited for, until the job is changed', async () => {
  const fleet = new Fleet();
  fleet.roomPerNode = 0;
  void fleet.apply('done 1000', every('*/10 * * * *'));
  await fleet.pass(20 * MINUTE);
  assert.deepEqual(notes(fleet), ['run of 30 skipped: the previous run had not finished']);
  await fleet.write((tx) => {
    const stored = fleet.service ?? assert.fail();
    const spec = { ...stored.spec, task: { ...stored.spec.task, placement: Placement.create() } };
    tx.services.update({ ...stored, spec, specVersion: stored.meta.version });
  });
  await fleet.pass(10 * MINUTE);
  assert.equal(notes(fleet)[1], 'run of 20 given up: no suitable node');
  assert.equal(fleet.created, 2, fleet.print());
});

test('[SCD4] a run whose node has died has failed, and the next one starts', async () => {
  const fleet = new Fleet();
  void fleet.apply(`done ${5 * MINUTE}`, every('*/10 * * * *'));
  await fleet.pass(8 * MINUTE);
  const nodeId = fleet.store.head((view) => view.tasks.byService('web')[0]?.nodeId ?? '');
  fleet.setNode(nodeId, NodeStatusState.DOWN, NodeSpecAvailability.ACTIVE);
  await fleet.pass(10 * MINUTE);
  assert.equal(fleet.created, 2, fleet.print());
  assert.match(notes(fleet).join(), /^run of 20 failed: removed from its node/);
});

for (const [name, condition, note] of [
  ['on-failure', ON_FAILURE, /^$/],
  ['none', NONE, /^run of 20 failed: removed from its node/],
] as const) {
  test(`[SCD3] the run of a global job (${name}) does not wait for a node that has died`, async () => {
    const fleet = new Fleet();
    void fleet.apply(`done ${5 * MINUTE}`, {
      ...every('*/10 * * * *'),
      mode: { case: 'globalJob', value: {} },
      task: { restart: { condition } },
    });
    await fleet.pass(8 * MINUTE);
    fleet.setNode('n1', NodeStatusState.DOWN, NodeSpecAvailability.ACTIVE);
    await fleet.pass(10 * MINUTE);
    assert.equal(fleet.created, 5, fleet.print());
    assert.match(notes(fleet).join(), note);
  });
}

test('[SCD50] whichever way the clock was wrong, a job runs at its times once it is right', async () => {
  const DAY = 24 * 60 * MINUTE;
  for (let seed = 1n; seed <= 10n; seed += 1n) {
    const fleet = new Fleet(seed);
    const pick = (all: readonly number[]): number => all[fleet.random.below(all.length)] ?? 0;
    void fleet.apply('done 1000', every('*/10 * * * *'));
    await fleet.pass(1000);
    for (let step = 0; step < 4; step += 1) {
      fleet.clockErrorMs = pick([30 * DAY, 100 * DAY, -365 * DAY, -fleet.time.nowMs() + DAY]);
      if (pick([0, 1]) === 1) fleet.begin();
      await fleet.pass(pick([10_000, 25 * MINUTE]));
      fleet.clockErrorMs = 0;
      if (pick([0, 1]) === 1) fleet.begin();
      // Until five minutes after a scheduled time.
      await fleet.pass(15 * MINUTE - (fleet.time.nowMs() % (10 * MINUTE)));
      const before = fleet.created;
      await fleet.pass(60 * MINUTE);
      assert.equal(fleet.created - before, 6, `seed ${seed}`);
      const lastMs = millisOf(fleet.service?.jobStatus?.lastExecution);
      assert.equal(Math.round((fleet.time.nowMs() - lastMs) / MINUTE), 5, `seed ${seed}`);
    }
  }
});

test('[SCD50] a leader whose clock is a little behind repeats no run', async () => {
  const fleet = new Fleet();
  void fleet.apply('done 1000', every('*/10 * * * *'));
  await fleet.pass(7 * MINUTE);
  fleet.clockErrorMs = -2 * MINUTE;
  fleet.begin();
  await fleet.pass(9 * MINUTE);
  assert.equal(fleet.created, 1, fleet.print());
});
