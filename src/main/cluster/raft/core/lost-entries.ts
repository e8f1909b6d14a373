/**
 * Recovery of a follower that was started from an older copy of its storage (RAFT50 to RAFT53).
 *
 * Raft assumes that acknowledged entries stay stored, so a leader never sends them again, and its heartbeats commit
 * them unchecked. A follower that has lost some weakens every majority that counted it, until it has them again.
 */
import { type Message, MessageType } from '../../../../shared/wire/gen/raftpb.ts';
import { NONE } from './configuration.ts';
import type { RaftState } from './raft-state.ts';
import { becomeFollower } from './roles.ts';

/** Marks a rejection that withdraws the sender's acknowledgements. Other implementations take it for a stale one. */
const WITHDRAWAL: Uint8Array = new TextEncoder().encode('LostEntries');

/** The election timeouts that a leader gets to act on a withdrawal. */
const TIMEOUTS_MAX = 3;

/** Whether this log is known to match the leader's up to the heartbeat's commit index. */
export function canCommit({ log, matchedTerm }: RaftState, { commit, term }: Message): boolean {
  if (commit <= log.committed) return true;
  // An older copy may end in entries that this leader has since replaced.
  return commit <= log.lastIndex && (matchedTerm === term || log.lastId.term === term);
}

/** Asks the sender of a heartbeat to find out again where the logs match. */
export function withdraw(raft: RaftState, { from, commit, term }: Message): void {
  const { lastIndex } = raft.log;
  if (commit > Math.max(lastIndex, raft.withdrawn?.index ?? 0)) {
    raft.settings.trace?.({ kind: 'entries-lost', lastIndex, commit });
  }
  const ticks = raft.withdrawn?.term === term ? raft.withdrawn.ticks : 0;
  raft.withdrawn = { term, index: Math.max(commit, raft.withdrawn?.index ?? 0), ticks };
  // This term's vote may be lost too, and a second one could elect a second leader.
  if (raft.vote === NONE) raft.vote = from;
  // A new term resets the progress in any implementation. The leader learns of it from this response.
  if (ticks >= TIMEOUTS_MAX * raft.settings.electionTicks) becomeFollower(raft, term + 1, NONE);
  const rejection = { index: commit, reject: true, rejectHint: lastIndex };
  raft.send(MessageType.MsgAppResp, from, { ...rejection, context: WITHDRAWAL });
}

export function isWithdrawal({ context }: Message): boolean {
  return (
    context?.length === WITHDRAWAL.length && context.every((byte, at) => byte === WITHDRAWAL[at])
  );
}

/** Whether a log that ends at `last` may lack committed entries that this node has acknowledged and lost. */
export function mayLackLostEntries(
  { withdrawn, log }: RaftState,
  last: { readonly term: number; readonly index: number },
): boolean {
  if (withdrawn === undefined || log.lastIndex >= withdrawn.index) return false;
  return last.term < withdrawn.term || last.index < withdrawn.index;
}
