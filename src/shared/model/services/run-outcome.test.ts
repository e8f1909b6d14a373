import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ServiceSpec } from '../../wire/gen/specs.ts';
import { TaskState } from '../../wire/gen/types.ts';
import { runOutcome, RunSlots } from './run-outcome.ts';

const { RUNNING, COMPLETE, FAILED, SHUTDOWN, REMOVE } = TaskState;
const JOB = ServiceSpec.create({
  mode: { case: 'replicatedJob', value: { totalCompletions: 2n } },
});
const GLOBAL_JOB = ServiceSpec.create({ mode: { case: 'globalJob', value: {} } });
const ONCE = ServiceSpec.create({ mode: { case: 'replicated', value: { replicas: 1n } } });

type Attempt = readonly [state: TaskState, desired: TaskState, isOfRun: boolean];

test('a slot has completed unless it runs again, in whichever order its tasks are added', () => {
  const done: Attempt = [COMPLETE, SHUTDOWN, true];
  const cases: readonly (readonly [ServiceSpec, oldestFirst: Attempt[], completed: unknown[]])[] = [
    [JOB, [[FAILED, SHUTDOWN, true], done], [1]],
    [JOB, [done, [FAILED, SHUTDOWN, true]], [1]],
    [JOB, [done, [RUNNING, COMPLETE, true]], []],
    [JOB, [[COMPLETE, COMPLETE, false]], []],
    [GLOBAL_JOB, [done], ['n1']],
    [ONCE, [[FAILED, SHUTDOWN, false], done], [1]],
    [ONCE, [done, [FAILED, SHUTDOWN, false]], []],
    [ONCE, [[COMPLETE, REMOVE, true]], []],
  ];
  for (const [spec, attempts, completed] of cases) {
    for (const order of [[...attempts.entries()], [...attempts.entries()].toReversed()]) {
      const slots = new RunSlots(spec);
      for (const [createdAtMs, [state, desiredState, isOfRun]] of order)
        slots.add({ slot: 1, nodeId: 'n1', state, desiredState, createdAtMs }, isOfRun);
      assert.deepEqual([...slots.completed], completed, JSON.stringify(attempts));
    }
  }
});

test('a run is open until each slot has a result', () => {
  for (const spec of [JOB, GLOBAL_JOB]) {
    assert.equal(runOutcome(spec, { completed: 0, unfinished: 0 }), 'open');
    assert.equal(runOutcome(spec, { completed: 0, unfinished: 2, failed: 1 }), 'open');
    assert.equal(runOutcome(spec, { completed: 1, unfinished: 1, failed: 1 }), 'failed');
    assert.equal(runOutcome(spec, { completed: 2, unfinished: 0 }), 'completed');
  }
});
