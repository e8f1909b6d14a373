import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Init } from '../../../shared/wire/runtime.ts';
import { unreplacedNotes } from './unreplaced-tasks.ts';

const { NONE, ANY } = RestartPolicyRestartCondition;
const { READY, RUNNING, COMPLETE } = TaskState;

const task = (name: string, fields: Init<Task>): Task =>
  Task.create({
    serviceAnnotations: { name },
    spec: { restart: { condition: NONE } },
    status: { state: RUNNING },
    desiredState: RUNNING,
    slot: 1,
    ...fields,
  });

test('a drain names each service that loses a task for good, once', () => {
  const notes = unreplacedNotes([
    task('migrate', { desiredState: COMPLETE, slot: 0 }),
    task('import', {}),
    task('import', { slot: 2 }),
    task('global', { slot: 0 }),
    task('restarted', { spec: { restart: { condition: ANY } } }),
    task('waiting', { desiredState: READY, status: { state: READY } }),
    task('done', { desiredState: COMPLETE, status: { state: COMPLETE } }),
  ]);
  assert.deepEqual(
    notes.map((note) => /task of (.+?),/.exec(note)?.[1]),
    ['job migrate', 'service import'],
  );
});
