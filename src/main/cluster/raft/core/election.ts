/**
 * Campaigning and voting (raft paper section 5.2), including pre-vote and the lease that keeps a
 * rejoining node from disrupting a live leader (thesis sections 9.6 and 6.2).
 */
import { MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import type { Message } from '../../../../shared/wire/gen/raftpb.ts';
import { NONE } from './configuration.ts';
import { mayLackLostEntries } from './lost-entries.ts';
import type { RaftState } from './raft-state.ts';
import { becomeCandidate, becomePreCandidate } from './roles.ts';

/** The campaign type. `transfer` is requested by the leader and overrides its lease. */
export type Campaign = 'pre-vote' | 'vote' | 'transfer';

/** Marks a vote request that is part of a leadership transfer. */
const TRANSFER_CONTEXT: Uint8Array = new TextEncoder().encode('CampaignTransfer');

/** Starts a campaign if this node is eligible. */
export function standForElection(raft: RaftState, transfer = false): void {
  const why = unfitness(raft);
  if (why !== null) {
    raft.settings.trace?.({ kind: 'campaign-refused', why });
    return;
  }
  if (transfer) campaign(raft, 'transfer');
  else campaign(raft, raft.settings.preVote ? 'pre-vote' : 'vote');
}

/** Requests votes from all voters. The node's own vote counts once it is durable. */
export function campaign(raft: RaftState, kind: Campaign): void {
  if (kind === 'pre-vote') becomePreCandidate(raft);
  else becomeCandidate(raft);
  const request = kind === 'pre-vote' ? MessageType.MsgPreVote : MessageType.MsgVote;
  const term = kind === 'pre-vote' ? raft.term + 1 : raft.term;
  const context = kind === 'transfer' ? TRANSFER_CONTEXT : undefined;
  const last = raft.log.lastId;
  for (const id of raft.tracker.voters) {
    if (id === raft.id) raft.send(responseTo(request), id, { term });
    else raft.send(request, id, { term, index: last.index, logTerm: last.term, context });
  }
}

/**
 * Whether to ignore a vote request and its higher term, because the leader's lease is still valid
 * and the request is not part of a transfer.
 */
export function isDisturbance(raft: RaftState, message: Message): boolean {
  if (!isVoteRequest(message)) return false;
  return raft.settings.checkQuorum && raft.inLease && !isTransfer(message.context);
}

export function isVoteRequest(message: Message): boolean {
  return message.type === MessageType.MsgVote || message.type === MessageType.MsgPreVote;
}

/**
 * Answers a vote request of this term, or a pre-vote of a later one. A node votes once per term,
 * and only for a log at least as up to date as its own (section 5.4.1). Pre-votes are not binding.
 */
export function answerVoteRequest(raft: RaftState, message: Message): void {
  const early = message.type === MessageType.MsgPreVote && message.term > raft.term;
  const free = raft.vote === NONE && raft.leader === NONE;
  const mayVote = raft.vote === message.from || free || early;
  const last = { term: message.logTerm, index: message.index };
  const granted = mayVote && raft.log.isUpToDate(last) && !mayLackLostEntries(raft, last);
  raft.settings.trace?.({ kind: 'voted', message, granted });
  // A granted pre-vote carries the requested term; a rejection carries ours, to inform the sender.
  const term = granted ? message.term : raft.term;
  raft.send(responseTo(message.type), message.from, { term, reject: !granted });
  if (!granted || message.type === MessageType.MsgPreVote) return;
  raft.electionElapsed = 0;
  raft.vote = message.from;
}

function unfitness(raft: RaftState): string | null {
  if (raft.role === 'leader') return 'already leading';
  if (!raft.promotable) return 'not a voter, or a snapshot is not stored yet';
  if (mayLackLostEntries(raft, raft.log.lastId)) return 'the log has lost committed entries';
  // An election among a configuration that is about to change could have two winners.
  if (raft.log.hasUnappliedConfChange()) return 'a configuration change is not applied yet';
  return null;
}

function responseTo(request: MessageType): MessageType {
  return request === MessageType.MsgPreVote ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp;
}

function isTransfer(context: Uint8Array | undefined): boolean {
  return (
    context?.length === TRANSFER_CONTEXT.length &&
    context.every((byte, at) => byte === TRANSFER_CONTEXT[at])
  );
}
