import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Random } from '../../../../shared/kit/random.ts';
import { type Pending, PendingRows } from './pending-rows.ts';

test('the table of pending rows behaves like a map, while it grows and when it is emptied during iteration', () => {
  const random = new Random(1n);
  const rows = new PendingRows();
  const model = new Map<string, Pending>();
  for (let row = 1; row <= 20_000; row += 1) {
    const id = `task-${random.below(1000)}`;
    assert.equal(rows.get(id), model.get(id));
    if (random.below(3) === 0) {
      rows.delete(id);
      model.delete(id);
    } else {
      rows.set(id, row);
      model.set(id, row);
    }
    assert.equal(rows.size, model.size);
  }
  assert.deepEqual(new Map(rows), model);
  for (const [id] of rows) rows.delete(id);
  assert.deepEqual([rows.size, [...rows]], [0, []]);
});
