import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ABANDONED_LABEL } from '../../model/services/job-runs.ts';
import { SCHEDULE_LABEL } from '../../model/services/schedule.ts';
import { timestampOf } from '../../model/time.ts';
import { Service, Task } from '../../wire/gen/objects.ts';
import { TaskState } from '../../wire/gen/types.ts';
import { lastRunOf, nextRunMs } from './job-results.ts';

const { READY, RUNNING, COMPLETE, SHUTDOWN, FAILED, REJECTED } = TaskState;

const job = (startMs: number | undefined, labels = {}): Service =>
  Service.create({
    spec: {
      annotations: { labels },
      mode: { case: 'replicatedJob', value: { maxConcurrent: 1n, totalCompletions: 1n } },
    },
    jobStatus: { lastExecution: startMs === undefined ? undefined : timestampOf(startMs) },
  });

const task = (state: TaskState, desiredState: TaskState, atMs: number, index = 1): Task =>
  Task.create({
    desiredState,
    jobIteration: { index },
    status: { state, err: `at ${atMs}`, timestamp: timestampOf(atMs) },
  });

function resultOf(service: Service, tasks: readonly Task[], running = 0, completed = 0): string {
  const status = {
    serviceId: '',
    desiredTasks: 1,
    runningTasks: running,
    completedTasks: completed,
  };
  const { result, atMs, error } = lastRunOf(service, status, tasks);
  return [result, atMs, error].filter(Boolean).join(' ');
}

const NIGHTLY = { [SCHEDULE_LABEL]: '0 3 * * *' };

test("[PRB42] a job's last result is that of its newest run", () => {
  const [started, failed] = [job(1000), task(FAILED, SHUTDOWN, 2000)];
  const done = task(COMPLETE, COMPLETE, 3000);
  const earlier = task(COMPLETE, COMPLETE, 500, 0);
  assert.equal(resultOf(job(undefined, NIGHTLY), []), 'never-run');
  assert.equal(resultOf(started, []), 'waiting 1000');
  assert.equal(resultOf(started, [earlier]), 'waiting 1000');
  assert.equal(resultOf(started, [task(RUNNING, COMPLETE, 1500)], 1), 'running 1000');
  assert.equal(resultOf(started, [failed, done], 0, 1), 'succeeded 3000');
  assert.equal(resultOf(started, [earlier, failed]), 'failed 2000 at 2000');
  assert.equal(resultOf(started, [failed, task(READY, READY, 2500)]), 'retrying 2000 at 2000');
  assert.equal(resultOf(started, [task(REJECTED, COMPLETE, 2000)]), 'retrying 2000 at 2000');
  assert.equal(resultOf(started, [task(SHUTDOWN, SHUTDOWN, 2000)]), 'stopped 2000');
  const abandoned = job(1000, { [ABANDONED_LABEL]: 'true' });
  assert.equal(resultOf(abandoned, []), 'stopped 1000');
  assert.equal(resultOf(job(undefined, NIGHTLY), [done]), 'succeeded 3000', 'changed since');
});

test('[PRB42] the next run is computed from the schedule', () => {
  const nowMs = Date.parse('2026-01-31T10:00Z');
  assert.equal(nextRunMs(job(1000, NIGHTLY), nowMs), Date.parse('2026-02-01T03:00Z'));
  assert.equal(nextRunMs(job(1000), nowMs), undefined);
  assert.equal(nextRunMs(job(1000, { [SCHEDULE_LABEL]: 'nonsense' }), nowMs), undefined);
});
