import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LIGHT_TRAFFIC, Traffic } from './traffic.ts';

const { events, periodMs } = LIGHT_TRAFFIC;

test('[DSP21] traffic is light up to a few events in a period, and again after a quiet one', () => {
  let nowMs = 0;
  const traffic = new Traffic(() => nowMs);
  const light = (count: number, everyMs: number): number =>
    Array.from({ length: count }, () => {
      nowMs += everyMs;
      return traffic.count();
    }).filter(Boolean).length;
  assert.equal(light(1000, 1), events);
  assert.equal(light(1000, 1), 0);
  nowMs += periodMs;
  assert.equal(light(100, Math.ceil(periodMs / events)), 100);
});
