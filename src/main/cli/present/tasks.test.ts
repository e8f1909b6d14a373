import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import { inOrder } from '../../../shared/client/task-order.ts';

/** Three tasks, each on a node of its own, of which the last is to run. @param placeOf what names say of the slot */
function order(slot: number, placeOf: (nodeId: string) => string): string {
  const rows = ['a', 'c', 'b'].map((nodeId, at) => ({
    task: Task.create({
      slot,
      nodeId,
      annotations: { name: `web.${placeOf(nodeId)}.id` },
      serviceAnnotations: { name: 'web' },
      meta: { createdAt: timestampOf(at) },
      desiredState: at === 2 ? TaskState.RUNNING : TaskState.SHUTDOWN,
    }),
  }));
  return inOrder(rows)
    .map(({ task }) => task.nodeId)
    .join('');
}

test('the tasks of a slot are listed the newest first, wherever they ran', () => {
  for (const slot of [0, 1])
    assert.equal(
      order(slot, () => String(slot)),
      'bca',
    );
});

test('the tasks of a global service are listed node by node', () => {
  assert.equal(
    order(0, (nodeId) => nodeId),
    'abc',
  );
});
