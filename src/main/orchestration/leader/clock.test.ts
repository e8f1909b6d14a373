import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LeaderClock } from './clock.ts';

test('[LEAD9] a machine whose clock is behind what is stored catches up at half speed', () => {
  let wallMs = 1000;
  const clock = new LeaderClock(() => wallMs);
  assert.equal(clock.nowMs(), 1000);
  assert.equal(clock.observe(900), 0);
  assert.equal(clock.observe(3000), 2000);
  assert.equal(clock.nowMs(), 3000);
  wallMs += 1000;
  assert.equal(clock.nowMs(), 3500);
  wallMs = 5000;
  assert.equal(clock.nowMs(), 5000);
  wallMs = 5001;
  assert.equal(clock.nowMs(), 5001);
});

test('[LEAD9] a clock that is set back makes no time go back', () => {
  let wallMs = 10_000;
  const clock = new LeaderClock(() => wallMs);
  assert.equal(clock.nowMs(), 10_000);
  wallMs = 4000;
  assert.equal(clock.nowMs(), 10_000);
  for (let i = 0; i < 100; i += 1) {
    wallMs += 1;
    clock.nowMs();
  }
  assert.equal(clock.nowMs(), 10_050);
});
