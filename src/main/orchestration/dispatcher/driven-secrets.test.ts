/** Secrets that a driver keeps: when it is asked, and what reaches the node. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AssignmentsMessage } from '../../../shared/wire/gen/dispatcher.ts';
import { TaskState, TaskStatus } from '../../../shared/wire/gen/types.ts';
import { until } from '../../../../test/support/until.ts';
import { Bench, changesOf, needing } from './testing/bench.ts';

const status = (state: TaskState) => ({ status: TaskStatus.create({ state }) });

/** The secrets of a message, as `id=value`. */
const valuesIn = ({ changes }: AssignmentsMessage): readonly string[] =>
  changes.flatMap(({ assignment, action }) => {
    const item = assignment?.item;
    if (item?.case !== 'secret' || action !== 0) return [];
    return [`${item.value.id}=${Buffer.from(item.value.spec.data).toString()}`];
  });

/** Notes for which tasks it is asked. */
function driver(bench: Bench, isForOne: boolean): string[] {
  const asked: string[] = [];
  bench.driver = async (secret, task) => {
    asked.push(`${secret.id} for ${task.id}`);
    return { value: Buffer.from(`of ${task.id}`), isForOne };
  };
  return asked;
}

test('[DSP16] a driver is asked for each task, before the task is sent', async () => {
  await using bench = await Bench.open();
  const asked = driver(bench, false);
  await bench.createSecret('plain');
  await bench.createSecret('kept', { name: 'vault' });
  const { sessionId } = await bench.register();
  const inbox = bench.assignments(sessionId);
  assert.deepEqual(changesOf(await inbox.next()), []);

  await bench.createTask('a', needing(['plain', 'kept'], []));
  const first = await inbox.next();
  assert.deepEqual(changesOf(first), [
    'update secret/plain',
    'update secret/kept',
    'update task/a',
  ]);
  assert.deepEqual(valuesIn(first), ['plain=plain', 'kept=of a']);
  await bench.createTask('b', needing(['kept'], []));
  assert.deepEqual(valuesIn(await inbox.next()), ['kept=of b']);
  await bench.patchTask('a', { desiredState: TaskState.SHUTDOWN });
  assert.deepEqual(changesOf(await inbox.next()), ['update task/a']);
  assert.deepEqual(asked, ['kept for a', 'kept for b']);

  for (const id of ['a', 'b']) await bench.patchTask(id, status(TaskState.SHUTDOWN));
  assert.deepEqual(changesOf(await inbox.next()), ['remove secret/plain', 'remove secret/kept']);
});

test("[DSP16] a driver's secret for a single task has an ID of its own, and is removed when the task ends", async () => {
  await using bench = await Bench.open();
  driver(bench, true);
  await bench.createSecret('kept', { name: 'vault' });
  const { sessionId } = await bench.register();
  const inbox = bench.assignments(sessionId);
  await inbox.next();
  for (const id of ['a', 'b']) {
    await bench.createTask(id, needing(['kept'], []));
    assert.deepEqual(valuesIn(await inbox.next()), [`kept.${id}=of ${id}`]);
  }
  await bench.patchTask('a', status(TaskState.FAILED));
  assert.deepEqual(changesOf(await inbox.next()), ['remove secret/kept.a']);
});

test('[DSP17] a task whose driver gives nothing is rejected in its words', async () => {
  await using bench = await Bench.open();
  bench.driver = () => Promise.reject(new Error('the vault is sealed'));
  await bench.createSecret('kept', { name: 'vault' });
  await bench.createTask('runs', { ...needing(['kept'], []), ...status(TaskState.RUNNING) });
  const { sessionId } = await bench.register();
  const inbox = bench.assignments(sessionId);
  assert.deepEqual(changesOf(await inbox.next()), ['update task/runs']);
  await bench.createTask('new', needing(['kept'], []));
  await bench.createTask('other');
  assert.deepEqual(changesOf(await inbox.next()), ['update task/other']);
  const err = await until('it is rejected', 5000, async () => {
    const row = bench.store.view((view) => view.tasks.get('new'));
    return row?.state === TaskState.REJECTED && row.status().err;
  });
  assert.equal(err, 'the vault is sealed');
});
