import assert from 'node:assert/strict';
import { test } from 'node:test';
import { agoText } from './age.ts';

test('[VMOV120] a time from a clock that was ahead gets no age', () => {
  assert.deepEqual([5000, -500, -3_600_000].map(agoText), [
    '5 seconds ago',
    'less than a second ago',
    'dated in the future',
  ]);
});
