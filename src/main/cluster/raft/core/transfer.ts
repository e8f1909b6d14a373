/**
 * Leadership transfer (raft thesis section 3.10): the leader stops accepting proposals, brings the
 * transferee up to date, and tells it to campaign immediately.
 */
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import { NONE } from './configuration.ts';
import type { RaftState } from './raft-state.ts';
import { sendAppend } from './replication.ts';

/** Starts a transfer to `transferee`, or forwards the request to the leader. */
export function transferLeadership(raft: RaftState, transferee: bigint): void {
  if (raft.role === 'leader') startTransfer(raft, transferee);
  else if (raft.role === 'follower' && raft.leader !== NONE) {
    raft.send(MessageType.MsgTransferLeader, raft.leader, { from: transferee });
  }
}

/** Tells the transferee to campaign once it has the whole log. */
export function continueTransfer(raft: RaftState, from: bigint): void {
  if (from !== raft.transferee) return;
  if (raft.tracker.get(from).match === raft.log.lastIndex) sendTimeoutNow(raft, from);
}

function startTransfer(raft: RaftState, transferee: bigint): void {
  if (!raft.tracker.has(transferee) || transferee === raft.transferee) return;
  raft.transferee = NONE;
  if (transferee === raft.id) return;
  // The transfer must finish within one election timeout.
  raft.electionElapsed = 0;
  raft.transferee = transferee;
  if (raft.tracker.get(transferee).match === raft.log.lastIndex) sendTimeoutNow(raft, transferee);
  else sendAppend(raft, transferee);
}

function sendTimeoutNow(raft: RaftState, to: bigint): void {
  raft.send(MessageType.MsgTimeoutNow, to);
}
