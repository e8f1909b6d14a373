import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { lostStandbyWarnings } from './lost-standbys.ts';

const volume = (home: string, ...nodeIds: string[]): NamedVolume[] => {
  const standbys = nodeIds.map((nodeId) => ({ place: { nodeId }, directory: 'd' }));
  return [NamedVolume.create({ id: 'v', name: 'data', nodeIds: [home], record: { standbys } })];
};

test('[VMOV148] a drain names a volume that has lost its last standby', () => {
  for (const after of [volume('b'), volume('b', 'b'), volume('b', 'a')])
    assert.match(lostStandbyWarnings(volume('a', 'b'), after, 'a').join(), /^volume data has no/);
  assert.deepEqual(lostStandbyWarnings(volume('a', 'b', 'c'), volume('b', 'c'), 'a'), []);
  assert.deepEqual(lostStandbyWarnings(volume('a'), volume('b'), 'a'), []);
});
