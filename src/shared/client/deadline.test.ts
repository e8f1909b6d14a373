import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Deadline } from './deadline.ts';

test('a deadline moves by the time that was excused, once for excuses that overlap', () => {
  const deadline = new Deadline(30, 100);
  deadline.resume(110);
  for (const untilMs of [500, undefined, 1110, 700]) deadline.excuse(untilMs);
  assert.equal(deadline.atMs, 1130);
  deadline.resume(180);
  assert.equal(deadline.atMs, 200);
});

test('an excuse that has expired moves a deadline no further', () => {
  const deadline = new Deadline(30, 0);
  deadline.excuse(10);
  deadline.resume(25);
  deadline.excuse(10);
  assert.equal(deadline.atMs, 40);
});
