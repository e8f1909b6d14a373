import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import { toConfState } from './configuration.ts';
import { entryOf, Group, Member, type MemberOptions, ofType } from './testing/group.ts';

const { MsgAppResp, MsgHeartbeat, MsgSnap, MsgVote } = MessageType;
const VOTERS = [1n, 2n, 3n];
const SETTINGS = { preVote: true, checkQuorum: true };

/** All members have stored up to index 4 in term 2. Then member 3 starts again from `copy`. */
function restored(copy: MemberOptions = {}) {
  const group = new Group(3, SETTINGS);
  const leader = group.elect(1n);
  group.propose(1n, 'a');
  group.propose(1n, 'b');
  const member = new Member(3n, VOTERS, { ...SETTINGS, ...copy });
  group.members.set(3n, member);
  return { group, leader, member };
}

function afterHeartbeat(): Member {
  const member = new Member(3n, VOTERS);
  member.receive(MsgHeartbeat, 1n, { term: 2, commit: 4 });
  return member;
}

const grants = (member: Member, term: number, logTerm: number, index: number): boolean =>
  member.receive(MsgVote, 2n, { term, logTerm, index }).some(({ reject }) => !reject);

test('[RAFT50] a member restored from an older copy catches up without an election, and can lead afterwards', () => {
  const { group, leader, member } = restored();
  group.tick(1n, 1);
  assert.deepEqual(member.applied, group.member(2n).applied);
  assert.equal(leader.node.term, 2);
  leader.node.transferLeadership(3n);
  group.settle();
  assert.ok(member.node.isLeader);
});

test('[RAFT50] a member restored from a copy never applies entries that the leader has replaced', () => {
  const entries = [2, 3, 4, 5].map((index) => entryOf(1, index, 'replaced'));
  const { group, member } = restored({ entries });
  group.tick(1n, 1);
  assert.deepEqual(member.applied, group.member(2n).applied);
});

test('[RAFT50] the leader stops counting the lost entries, and sends one snapshot if they are compacted', () => {
  const { group, leader, member } = restored();
  leader.storage.createSnapshot(4, toConfState(VOTERS), undefined);
  leader.storage.compact(4);
  const heartbeats = leader.tick(2).filter(({ to }) => to === 3n);
  const responses = heartbeats.flatMap((each) => member.receive(each.type, 1n, each));
  const sent = responses.flatMap((each) => leader.receive(each.type, 3n, each));
  assert.equal(leader.node.status().progress?.get(3n)?.match, 0);
  assert.equal(ofType(sent, MsgSnap).length, 1);
  for (const message of sent) member.node.step(message);
  group.propose(1n, 'c');
  assert.deepEqual(member.log, ['2:c']);
});

test('[RAFT51] a member that has lost entries helps to elect no leader that may lack them', () => {
  assert.deepEqual(afterHeartbeat().tick(100), []);
  assert.equal(grants(afterHeartbeat(), 3, 2, 3), false);
  assert.equal(grants(afterHeartbeat(), 3, 1, 9), false);
  assert.equal(grants(afterHeartbeat(), 3, 2, 4), true);
});

test('[RAFT52] a member that has lost entries does not vote again in the term of the heartbeat that revealed the loss', () => {
  const member = afterHeartbeat();
  member.node.forgetLeader();
  assert.equal(grants(member, 2, 2, 4), false);
});

test('[RAFT53] a member that has lost entries catches up after an election if the leader ignores its withdrawn acknowledgements', () => {
  const { group, member } = restored();
  group.passes = ({ type, term, context }) => type !== MsgAppResp || term > 2 || !context;
  for (let ticks = 0; ticks < 100; ticks += 1) for (const id of VOTERS) group.tick(id, 1);
  assert.deepEqual(member.log, ['2:', '2:a', '2:b', '3:']);
});
