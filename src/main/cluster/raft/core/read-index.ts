/**
 * Linearizable reads without a log entry (raft thesis section 6.4). The leader records its commit
 * index, confirms that it still leads, and returns that as the read index.
 */
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { Message } from '../../../../shared/wire/gen/raftpb.ts';
import { NONE } from './configuration.ts';
import type { RaftState } from './raft-state.ts';
import { contextOf } from './read-only.ts';
import { broadcastHeartbeat } from './replication.ts';

/** Handles a local or forwarded read request. It is dropped if no leader is known. */
export function requestRead(raft: RaftState, request: Message): void {
  if (raft.role === 'leader') readAsLeader(raft, request);
  else if (raft.role === 'follower' && raft.leader !== NONE) {
    raft.send(MessageType.MsgReadIndex, raft.leader, {
      from: request.from,
      entries: request.entries,
    });
  }
}

/** Handles the leader's response to a forwarded read. */
export function acceptReadIndex(raft: RaftState, message: Message): void {
  if (message.entries.length !== 1) return;
  raft.readStates.push({ index: message.index, context: contextOf(message) });
}

/** Handles a heartbeat response that carries a read's context. */
export function acknowledgeRead(raft: RaftState, from: bigint, context: Uint8Array): void {
  if (raft.settings.readOnlyOption !== 'safe' || context.length === 0) return;
  const acknowledged = raft.readOnly.acknowledge(from, context);
  if (!raft.tracker.isMajority(acknowledged)) return;
  for (const { request, index } of raft.readOnly.release(context)) answer(raft, request, index);
}

/** Resumes the reads that waited for the leader's first commit in its term. */
export function releaseEarlyReads(raft: RaftState): void {
  if (raft.earlyReads.length === 0 || !hasCommittedInTerm(raft)) return;
  const requests = raft.earlyReads;
  raft.earlyReads = [];
  for (const request of requests) confirm(raft, request);
}

function readAsLeader(raft: RaftState, request: Message): void {
  // Before its first commit, the leader's commit index may lack entries committed by its
  // predecessors, or by itself before a crash lost that index.
  if (hasCommittedInTerm(raft)) confirm(raft, request);
  else raft.earlyReads.push(request);
}

function confirm(raft: RaftState, request: Message): void {
  if (raft.settings.readOnlyOption === 'lease-based' || isSoleVoter(raft)) {
    answer(raft, request, raft.log.committed);
    return;
  }
  const context = contextOf(request);
  raft.readOnly.add(request, raft.log.committed);
  raft.readOnly.acknowledge(raft.id, context);
  broadcastHeartbeat(raft, context);
}

function answer(raft: RaftState, request: Message, index: number): void {
  if (request.from === NONE || request.from === raft.id) {
    raft.readStates.push({ index, context: contextOf(request) });
    return;
  }
  raft.send(MessageType.MsgReadIndexResp, request.from, { index, entries: request.entries });
}

/** Whether this node is a majority by itself. */
export function isSoleVoter({ id, tracker }: RaftState): boolean {
  return tracker.voters.length === 1 && tracker.voters[0] === id;
}

function hasCommittedInTerm(raft: RaftState): boolean {
  return raft.log.term(raft.log.committed) === raft.term;
}
