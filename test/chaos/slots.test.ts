import assert from 'node:assert/strict';
import { test } from 'node:test';
import { TaskState } from '../../src/shared/wire/gen/types.ts';
import { pairsIn, type SlotTask } from './slots.ts';

const { READY, RUNNING, SHUTDOWN, FAILED } = TaskState;

const task = (id: string, slot: number, version: number): SlotTask => ({
  id,
  serviceId: 's',
  slot,
  meta: { version: { index: version } },
  desiredState: RUNNING,
  status: { state: RUNNING },
});

const OTHERS: readonly SlotTask[] = [
  task('a', 1, 5),
  task('b', 2, 5),
  // Replaced, or over: not meant to run.
  { ...task('c', 2, 4), desiredState: SHUTDOWN },
  { ...task('d', 2, 4), status: { state: FAILED } },
  { ...task('e', 2, 4), serviceId: 'other' },
];

test('two tasks of a slot that are both meant to run are found, and others let alone', () => {
  assert.deepEqual(pairsIn(OTHERS), []);
  const [pair, ...more] = pairsIn([...OTHERS, task('f', 1, 3)]);
  assert.deepEqual(more, []);
  assert.deepEqual([pair?.first, pair?.second, pair?.isSure], ['a', 'f', true]);
});

test('two tasks of a slot are no certain duplicate if one was written after the other was read', () => {
  const [pair] = pairsIn([...OTHERS, task('f', 1, 6)]);
  assert.equal(pair?.isSure, false);
});

test('[SVC80] one replacement may be held beside a running task, but may not start', () => {
  const held = { ...task('f', 1, 3), desiredState: READY, status: { state: READY } };
  assert.deepEqual(pairsIn([...OTHERS, held]), []);
  assert.equal(pairsIn([...OTHERS, { ...held, status: { state: RUNNING } }]).length, 1);
  assert.equal(pairsIn([...OTHERS, held, { ...held, id: 'g' }]).length, 1);
});
