import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RaftMember } from '../../../shared/wire/gen/raft.ts';
import { UnknownPeers } from './unknown-peers.ts';

const member = (raftId: bigint): RaftMember =>
  RaftMember.create({ raftId, nodeId: `n${raftId}`, addr: `10.0.0.${raftId}:2377` });

/** Members 2, 3 and 4 are asked; only 4 knows of others. */
function bench() {
  const met: RaftMember[] = [];
  const asked: bigint[] = [];
  const unknownPeers = new UnknownPeers({
    others: () => [2n, 3n, 4n].map(member),
    ask: async (other, raftId) => {
      asked.push(other.raftId);
      return other.raftId === 4n && raftId < 9n ? member(raftId).addr : undefined;
    },
    meet: (found) => met.push(found),
  });
  return { unknownPeers, met, asked };
}

test('an unknown peer is looked up at the other members, with one lookup at a time', async () => {
  const { unknownPeers, met, asked } = bench();
  await Promise.all([unknownPeers.seek(5n, 'n5'), unknownPeers.seek(5n, 'n5')]);
  assert.deepEqual([met, asked], [[member(5n)], [2n, 3n, 4n]]);
});

test('a peer that no member knows is looked up again at its next message', async () => {
  const { unknownPeers, met, asked } = bench();
  await unknownPeers.seek(9n, 'n9');
  await unknownPeers.seek(9n, 'n9');
  assert.deepEqual([met, asked.length], [[], 6]);
});
