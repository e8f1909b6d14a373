import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SlotNumbers } from './slot-numbers.ts';

test('the set contains exactly the added slot numbers, however far apart they are', () => {
  const numbers = new SlotNumbers();
  const all = [1, 2, 31, 32, 33, 32_767, 32_768, 1_000_000, 2 ** 40];
  for (const slot of all.toReversed()) assert.equal(numbers.add(slot), true);
  for (const slot of all) assert.equal(numbers.add(slot), false);
  assert.equal(numbers.size, all.length);
  assert.deepEqual([...numbers], all);
  for (const slot of all) {
    assert.equal(numbers.has(slot), true);
    assert.equal(numbers.has(slot + 4), false);
  }
});

test('free() yields the lowest unused slot numbers in ascending order', () => {
  const numbers = new SlotNumbers();
  for (const slot of [1, 3, 4, 7]) numbers.add(slot);
  const free = [2, 5, 6, 8, 9];
  for (let count = 0; count <= free.length; count += 1) {
    assert.deepEqual([...numbers.free(count)], free.slice(0, count));
  }
  assert.deepEqual([...numbers.free(2, 0)], [0, 2]);
});
