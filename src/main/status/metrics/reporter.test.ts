import assert from 'node:assert/strict';
import { test } from 'node:test';
import { isReporter } from './reporter.ts';

type State = 'up' | 'down' | 'engine';

/** The raft IDs are 1, 2, 3. */
function reporters(leader: bigint, ...states: readonly State[]): bigint[] {
  const members = states.map((state, at) => ({
    raftId: BigInt(at + 1),
    isEngine: state === 'engine',
    isUp: state !== 'down',
  }));
  return members
    .filter(
      ({ raftId, isUp, isEngine }) => isUp && !isEngine && isReporter(raftId, leader, members),
    )
    .map(({ raftId }) => raftId);
}

test('[MET2] one manager reports the cluster: the leader, or else the first that is up', () => {
  assert.deepEqual(reporters(2n, 'up', 'up', 'up'), [2n]);
  assert.deepEqual(reporters(0n, 'up', 'up', 'up'), [1n]);
  assert.deepEqual(reporters(0n, 'down', 'down', 'up'), [3n]);
  assert.deepEqual(reporters(1n, 'engine', 'up', 'up'), [2n]);
});
