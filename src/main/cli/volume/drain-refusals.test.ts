import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeMode } from '../../../shared/wire/gen/volume_records.ts';
import { ListNamedVolumesResponse } from '../../../shared/wire/gen/volumes.ts';
import { drainRefusals } from './drain-refusals.ts';

function refusal(upgraded: Readonly<Record<string, boolean>>, leaveVolumes = false): string {
  const listed = ListNamedVolumesResponse.create({
    volumes: [{ name: 'data', mode: VolumeMode.FOLLOW, nodeIds: ['a'], usedBy: ['db'] }],
    nodes: Object.entries(upgraded).map(([nodeId, verifiesCopies]) => ({
      nodeId,
      hostname: nodeId,
      abilities: { verifiesCopies },
    })),
  });
  return drainRefusals(listed, 'a', { leaveVolumes }).join();
}

test('[VAPI18] a drain does not begin if an older version keeps a volume from moving', () => {
  assert.match(refusal({ a: false, b: true }), /node a runs an older version/);
  assert.match(refusal({ a: true, b: false }), /node b runs an older version/);
  assert.equal(refusal({ a: false, b: true }, true), '');
  assert.equal(refusal({ a: true, b: false, c: true }), '');
  assert.equal(refusal({ a: true }), '');
});
