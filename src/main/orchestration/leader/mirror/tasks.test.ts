/** Tasks are found by where they stand in the store, where others stood before them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MirroredTasks, NOBODY } from './tasks.ts';

test('[PL74] a task is known by its place until it leaves, and never taken for one that stood there', () => {
  const tasks = new MirroredTasks(1);
  const old = { id: 'old', place: 7 };
  const fresh = { id: 'fresh', place: 7 };
  assert.equal(tasks.numberOf(old), NOBODY);
  assert.equal(tasks.enter(old), 1);
  assert.deepEqual([tasks.numberOf(old), tasks.idOf(1), tasks.placeOf(1)], [1, 'old', 7]);
  assert.equal(tasks.numberOf(fresh), NOBODY);
  // The thread has not heard yet that the old one is gone.
  assert.equal(tasks.enter(fresh), 2);
  assert.deepEqual([tasks.numberOf(old), tasks.numberOf(fresh)], [NOBODY, 2]);
  tasks.leave(1, 5);
  assert.deepEqual([tasks.idOf(1), tasks.size, [...tasks.all()]], ['', 1, [2]]);
  assert.equal(tasks.enter({ id: 'third', place: 0 }), 3);
  tasks.passed(5);
  assert.equal(tasks.enter({ id: 'fourth', place: 1 }), 1);
});
