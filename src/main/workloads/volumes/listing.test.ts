import assert from 'node:assert/strict';
import { test } from 'node:test';
import { timestampOf } from '../../../shared/model/time.ts';
import { NamedVolume, NamedVolumeStatus } from '../../../shared/wire/gen/volumes.ts';
import { reportedStatus } from './listing.ts';

const { READY, MISSING, NODE_DOWN } = NamedVolumeStatus;

test('[VAPI8] a volume that its home reports as absent is missing, unless it has just arrived or is moving', () => {
  const since = timestampOf(1_000_000);
  const statusOf = (init: Parameters<typeof NamedVolume.create>[0], ageMs = 61_000) =>
    reportedStatus(
      NamedVolume.create({
        name: 'data',
        status: READY,
        nodeIds: ['a'],
        record: { since },
        ...init,
      }),
      (nodeId, name) => nodeId === 'a' && name === 'data',
      1_000_000 + ageMs,
    );
  assert.equal(statusOf({}), MISSING);
  assert.equal(statusOf({}, 59_000), READY);
  assert.equal(statusOf({ name: 'other' }), READY);
  assert.equal(statusOf({ nodeIds: ['a', 'b'] }), READY);
  assert.equal(statusOf({ record: { since, operation: {} } }), READY);
  assert.equal(statusOf({ status: NODE_DOWN }), NODE_DOWN);
});
