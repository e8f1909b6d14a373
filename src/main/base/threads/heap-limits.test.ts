import assert from 'node:assert/strict';
import { test } from 'node:test';
import { heapLimits } from './heap-limits.ts';

const GIB = 2 ** 30;

test('with 1 GiB or less, every thread has a small young generation', () => {
  assert.deepEqual(heapLimits(undefined, GIB), { maxYoungGenerationSizeMb: 3 });
  assert.deepEqual(heapLimits({}, GIB / 4), { maxYoungGenerationSizeMb: 3 });
});

test("with more memory, a thread may keep V8's sizes", () => {
  assert.deepEqual(heapLimits(undefined, 2 * GIB), { maxYoungGenerationSizeMb: 12 });
  assert.deepEqual(heapLimits({}, 2 * GIB), {});
});
