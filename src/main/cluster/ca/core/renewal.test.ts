import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fc } from '../../../../../test/support/fast-check.ts';
import { renewalDelayMs, renewalRetryMs } from './renewal.ts';

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

test('a renewal falls on a whole minute between half and four fifths of a life', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 61, max: 200_000 }), fc.nat(), (minutes, random) => {
      const life = { notBeforeMs: 7 * HOUR_MS, notAfterMs: 7 * HOUR_MS + minutes * MINUTE_MS };
      const env = {
        nowMs: () => life.notBeforeMs,
        randBelow: (n: number) => random % n,
        newId: String,
      };
      const delay = renewalDelayMs(life, env) / MINUTE_MS;
      assert.equal(delay, Math.floor(delay));
      assert.ok(delay >= Math.floor(minutes / 2) && delay <= Math.floor(minutes * 0.8));
    }),
  );
});

test('a certificate that is due for renewal or has expired is renewed at once', () => {
  const life = { notBeforeMs: 0, notAfterMs: HOUR_MS };
  for (const nowMs of [HOUR_MS * 0.9, HOUR_MS, HOUR_MS * 5]) {
    assert.equal(
      renewalDelayMs(life, { nowMs: () => nowMs, randBelow: () => 0, newId: String }),
      0,
    );
  }
});

test('failures wait 5 s, then twice as long each time, at most an hour', () => {
  assert.deepEqual([1, 2, 3, 4].map(renewalRetryMs), [5000, 10_000, 20_000, 40_000]);
  assert.equal(renewalRetryMs(11), HOUR_MS);
  assert.equal(renewalRetryMs(10_000), HOUR_MS);
});
