import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FillRate } from './fill-rate.ts';

const MIB = 2 ** 20;

/** The highest estimate in MiB, with four samples a second. */
function highest(usedMibAt: (seconds: number) => number): number {
  const rate = new FillRate();
  const estimates = Array.from({ length: 80 }, (_, index) =>
    rate.expectedAfter({ usedBytes: usedMibAt(index / 4) * MIB, atMs: index * 250 }),
  );
  return Math.round(Math.max(...estimates) / MIB);
}

test('[POOL11] steady writes get room for ten seconds, and a burst is not taken for their rate', () => {
  assert.equal(
    highest((seconds) => 100 * seconds),
    1000,
  );
  assert.equal(
    highest((seconds) => 900 * seconds),
    2048,
  );
  assert.equal(
    highest((seconds) => 64 * Math.floor(seconds / 3)),
    256,
  );
  assert.equal(
    highest((seconds) => 500 - seconds),
    0,
  );
});
