import assert from 'node:assert/strict';
import { test } from 'node:test';
import { GATED_LABEL } from '../../../shared/model/data/volume-guard.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { endingAmong } from './ending-tasks.ts';

test('[VAPI16] a task is ending if it is to stop, has ended, or is no longer assigned', () => {
  const { RUNNING, SHUTDOWN, FAILED } = TaskState;
  const rows = [
    ['wanted', RUNNING, RUNNING],
    ['stopping', SHUTDOWN, RUNNING],
    ['failed', RUNNING, FAILED],
    ['not asked about', SHUTDOWN, RUNNING],
  ] as const;
  const stored = rows.map(([id, desiredState, state]) => ({
    id,
    bytes: Task.encode(Task.create({ id, desiredState, status: { state } })),
  }));
  assert.deepEqual(endingAmong(stored, ['wanted', 'stopping', 'failed', 'unknown']), [
    'stopping',
    'failed',
    'unknown',
  ]);
  const next = Task.create({ annotations: { labels: { [GATED_LABEL]: 'true' } } });
  const withNext = [...stored, { id: 'next', bytes: Task.encode(next) }];
  assert.deepEqual(endingAmong(withNext, ['stopping', 'failed', 'unknown'], 'next'), [
    'failed',
    'unknown',
  ]);
});
