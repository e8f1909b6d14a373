/** A leader's handlers for its followers' responses. */
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { Message } from '../../../../shared/wire/gen/raftpb.ts';
import type { Handlers } from './handlers.ts';
import { isWithdrawal } from './lost-entries.ts';
import type { Progress } from './progress.ts';
import type { RaftState } from './raft-state.ts';
import { acknowledgeRead, releaseEarlyReads } from './read-index.ts';
import { advanceCommit, broadcastAppend, sendAppend, sendPendingEntries } from './replication.ts';
import { continueTransfer } from './transfer.ts';

export const LEADER: Handlers = {
  [MessageType.MsgAppResp]: acceptAppendAnswer,
  [MessageType.MsgHeartbeatResp]: acceptHeartbeatAnswer,
};

/** Called when `peer` is unreachable, so the messages in flight are probably lost. */
export function reportUnreachable(raft: RaftState, peer: bigint): void {
  if (raft.role !== 'leader' || !raft.tracker.has(peer)) return;
  const progress = raft.tracker.get(peer);
  if (progress.state === 'replicate') progress.becomeProbe();
}

/** Records whether the transport delivered a snapshot to `peer`. */
export function reportSnapshot(raft: RaftState, peer: bigint, arrived: boolean): void {
  if (raft.role !== 'leader' || !raft.tracker.has(peer)) return;
  const progress = raft.tracker.get(peer);
  if (progress.state === 'snapshot') progress.snapshotReported(arrived);
}

function acceptAppendAnswer(raft: RaftState, message: Message): void {
  if (!raft.tracker.has(message.from)) return;
  const progress = raft.tracker.get(message.from);
  progress.recentActive = true;
  if (isWithdrawal(message)) startOver(raft, progress, message);
  else if (message.reject) retreat(raft, progress, message);
  else progressed(raft, progress, message);
}

/** Stops counting a follower's lost entries, and probes its log. */
function startOver(
  raft: RaftState,
  progress: Progress,
  { from, index, rejectHint }: Message,
): void {
  if (index > progress.match) return; // a repetition
  progress.forgetMatch(Math.min(index, rejectHint));
  sendAppend(raft, from);
}

/** Handles a rejection: moves `next` back using the follower's hint, and retries. */
function retreat(raft: RaftState, progress: Progress, message: Message): void {
  const { index, rejectHint, logTerm, from } = message;
  const agreed = logTerm > 0 ? raft.log.findConflictByTerm(rejectHint, logTerm).index : rejectHint;
  if (!progress.refuse(index, agreed)) return;
  if (progress.state === 'replicate') progress.becomeProbe();
  sendAppend(raft, from);
}

function progressed(raft: RaftState, progress: Progress, { from, index }: Message): void {
  // A probe that confirms the known match index also ends probing.
  const agrees = progress.match === index && progress.state === 'probe';
  if (!progress.acknowledge(index) && !agrees) return;
  resumeReplication(raft, progress, index);
  if (advanceCommit(raft)) {
    releaseEarlyReads(raft);
    broadcastAppend(raft);
  } else if (from !== raft.id && progress.canBumpCommit(raft.log.committed)) {
    sendAppend(raft, from);
  }
  if (from === raft.id) return;
  sendPendingEntries(raft, from);
  continueTransfer(raft, from);
}

function resumeReplication(raft: RaftState, progress: Progress, index: number): void {
  switch (progress.state) {
    case 'probe':
      progress.becomeReplicate();
      return;
    case 'replicate':
      progress.freeInflightTo(index);
      return;
    case 'snapshot':
      // Whichever snapshot the follower applied, resume if the log continues from there.
      if (progress.match + 1 >= raft.log.firstIndex) progress.becomeReplicate();
  }
}

function acceptHeartbeatAnswer(raft: RaftState, message: Message): void {
  if (!raft.tracker.has(message.from)) return;
  const progress = raft.tracker.get(message.from);
  progress.recentActive = true;
  progress.resume();
  const behind = progress.match < raft.log.lastIndex;
  if (behind || progress.state === 'probe') sendAppend(raft, message.from);
  if (message.context !== undefined) acknowledgeRead(raft, message.from, message.context);
}
