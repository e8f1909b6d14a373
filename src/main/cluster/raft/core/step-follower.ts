/** A follower's handlers for messages of its term. */
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { Message } from '../../../../shared/wire/gen/raftpb.ts';
import { acceptAppend, acceptHeartbeat, acceptSnapshot } from './accept.ts';
import { NONE } from './configuration.ts';
import { standForElection } from './election.ts';
import type { Handlers } from './handlers.ts';
import type { RaftState } from './raft-state.ts';
import { acceptReadIndex } from './read-index.ts';

/** Nodes tick at different moments, so two ticks guarantee a gap of at least one. */
const TICKS_BETWEEN_FOLLOWERS = 2;

export const FOLLOWER: Handlers = {
  [MessageType.MsgApp]: (raft, message) => obey(raft, message, acceptAppend),
  [MessageType.MsgHeartbeat]: (raft, message) => obey(raft, message, acceptHeartbeat),
  [MessageType.MsgSnap]: (raft, message) => obey(raft, message, acceptSnapshot),
  // The leader requested this, so no pre-vote is needed to avoid disruption.
  [MessageType.MsgTimeoutNow]: (raft) => standForElection(raft, true),
  [MessageType.MsgReadIndexResp]: acceptReadIndex,
};

/**
 * Forgets the leader, so that this node may vote before the lease ends. Does nothing with
 * lease-based reads, which rely on that lease.
 */
export function forgetLeader(raft: RaftState): void {
  if (raft.role !== 'follower' || raft.settings.readOnlyOption === 'lease-based') return;
  raft.leader = NONE;
}

/**
 * Forgets a leader that was reported gone, and schedules an early campaign. The delay gives a live
 * leader time to send a heartbeat, and is staggered by rank to avoid a split vote.
 */
export function leaderGone(raft: RaftState): void {
  const { leader } = raft;
  forgetLeader(raft);
  if (leader === NONE || raft.leader !== NONE) return;
  const rank = raft.tracker.voters.filter((id) => id !== leader).indexOf(raft.id);
  raft.ticksToStand = raft.settings.heartbeatTicks + 1 + rank * TICKS_BETWEEN_FOLLOWERS;
}

function obey(
  raft: RaftState,
  message: Message,
  accept: (raft: RaftState, message: Message) => void,
): void {
  raft.electionElapsed = 0;
  raft.ticksToStand = Infinity;
  raft.leader = message.from;
  accept(raft, message);
}
