import assert from 'node:assert/strict';
import { test } from 'node:test';

import { backoffMs } from './backoff.ts';

const LIMITS = { firstMs: 100, maxMs: 500 };

test('the delay doubles up to its limit, however many retries there were', () => {
  const delays = [0, 1, 2, 3, 5000].map((retries) => backoffMs(LIMITS, retries));
  assert.deepEqual(delays, [100, 200, 400, 500, 500]);
  assert.equal(backoffMs({ firstMs: 0, maxMs: 500 }, 5000), 0);
});

test('jitter is one draw below the delay', () => {
  const bounds: number[] = [];
  const randBelow = (bound: number): number => {
    bounds.push(bound);
    return 7;
  };
  assert.equal(backoffMs(LIMITS, 2, randBelow), 7);
  assert.deepEqual(bounds, [400]);
});
