import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import type { RecordedTask } from '../../../shared/lanes/telemetry.ts';
import { LABELS } from '../../../shared/model/labels/table.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { silentLog } from '../../log.ts';
import { AssignedTasks } from './assigned-tasks.ts';
import { Telemetry } from './thread.ts';

const TASK = Task.encode(
  Task.create({ id: 't1', spec: { runtime: { case: 'container', value: { image: 'db' } } } }),
);

/** `passed` gets what would reach the telemetry thread. */
function open(t: TestContext, awaitsRunning: boolean) {
  const options = { directory: '/unused', key: new Uint8Array(), engineSocket: undefined };
  const telemetry = new Telemetry({ ...options, logStoreBytes: 0, log: silentLog });
  const passed: RecordedTask[] = [];
  t.mock.method(telemetry, 'put', (task: RecordedTask) => void passed.push(task));
  const tasks = new AssignedTasks(telemetry, { kind: 'docker' }, { awaitsRunning });
  const report = (state: TaskState): void =>
    tasks.update('t1', TaskStatus.create({ state }), () => TASK);
  return { telemetry, tasks, passed, report };
}

test('[DOC70] a starting task is recorded once its container runs, which is before it is healthy', (t) => {
  const { tasks, passed, report } = open(t, true);
  report(TaskState.STARTING);
  assert.equal(passed.length, 0);
  const running = { id: 'c1', pid: 7, hasTty: false };
  tasks.running('t1', running);
  assert.partialDeepStrictEqual(passed, [{ hasEnded: false, place: { running } }]);
});

test('a container that was never seen running is recorded when its task ends or is removed', async (t) => {
  const failed = open(t, true);
  failed.report(TaskState.STARTING);
  failed.report(TaskState.FAILED);
  assert.partialDeepStrictEqual(failed.passed, [{ hasEnded: true }]);
  const removed = open(t, true);
  removed.report(TaskState.STARTING);
  await removed.telemetry.drain('t1');
  assert.partialDeepStrictEqual(removed.passed, [{ hasEnded: true }]);
});

test('where nothing announces containers, a starting task is recorded at once', (t) => {
  const { passed, report } = open(t, false);
  report(TaskState.STARTING);
  assert.partialDeepStrictEqual(passed, [{ hasEnded: false }]);
});

test('[TSK30] a container that a reboot has stopped is not read until it runs again', (t) => {
  const { tasks, passed, report } = open(t, true);
  const status = TaskStatus.create({ state: TaskState.RUNNING });
  tasks.restore(Task.encode({ ...Task.decode(TASK), status }), true);
  report(TaskState.RUNNING);
  assert.equal(passed.length, 0);
  tasks.running('t1', { id: 'c1', pid: 7, hasTty: false });
  assert.partialDeepStrictEqual(passed, [{ hasEnded: false }]);
});

test("[PRV30] the log store learns which tasks are a preview's", (t) => {
  const { tasks, passed } = open(t, false);
  for (const labels of [{}, { [LABELS.preview.key]: 'true' }]) {
    const task = {
      ...Task.decode(TASK),
      annotations: { labels },
      status: { state: TaskState.RUNNING },
    };
    tasks.restore(Task.encode(Task.create(task)));
  }
  assert.deepEqual(
    passed.map(({ isPreview }) => isPreview === true),
    [false, true],
  );
});
