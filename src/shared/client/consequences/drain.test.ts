import assert from 'node:assert/strict';
import { test } from 'node:test';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { ListNamedVolumesResponse } from '../../wire/gen/volumes.ts';
import { textsOf } from './check.ts';
import { drained } from './drain.ts';
import { specFacts } from './facts.ts';

function refusal(upgraded: Readonly<Record<string, boolean>>, leaveVolumes = false): string {
  const listed = ListNamedVolumesResponse.create({
    volumes: [{ name: 'data', mode: VolumeMode.FOLLOW, nodeIds: ['a'], usedBy: ['db'] }],
    nodes: Object.entries(upgraded).map(([nodeId, verifiesCopies]) => ({
      nodeId,
      hostname: nodeId,
      abilities: { verifiesCopies },
    })),
  });
  const facts = { ...specFacts([]), volumes: () => listed.volumes, abilities: () => listed.nodes };
  return textsOf([...drained(facts, { nodeId: 'a', leaveVolumes })], 'refusal').join();
}

test('[VAPI18] a drain does not begin if an older version keeps a volume from moving', () => {
  assert.match(refusal({ a: false, b: true }), /node a runs an older version/);
  assert.match(refusal({ a: true, b: false }), /node b runs an older version/);
  assert.equal(refusal({ a: false, b: true }, true), '');
  assert.equal(refusal({ a: true, b: false, c: true }), '');
  assert.equal(refusal({ a: true }), '');
});
