/**
 * Turns a manager's log into that of a single-member group (LOG13), by appending ordinary removal
 * entries for the other members in a new term.
 *
 * Entries not known to be committed are kept. A majority that is now lost may have acknowledged
 * them, and as after any election an unacknowledged entry may commit. The exception is an
 * uncommitted removal of this manager, which is dropped with everything after it.
 */
import type { RaftMember } from '../../../../shared/wire/gen/raft.ts';
import { RaftMember as RaftMemberCodec } from '../../../../shared/wire/gen/raft.ts';
import {
  ConfChange,
  ConfChangeType,
  type Entry,
  EntryType,
} from '../../../../shared/wire/gen/raftpb.ts';
import { NONE } from '../core/configuration.ts';
import type { Persist } from '../core/ready.ts';
import type { LogStorage } from '../core/storage.ts';
import type { SnapshotMeta } from './durable-log.ts';

/** Encoded bytes read at a time. */
const READ_BYTES = 1 << 20;

/** The members at the end of a log, and the removed IDs. */
export type GroupInLog = {
  /** By raft ID; undefined if only the ID is known. */
  readonly members: ReadonlyMap<bigint, RaftMember | undefined>;
  readonly removed: ReadonlySet<bigint>;
};

/** The group of the snapshot, changed by every entry after it and before `end`, committed or not. */
function groupIn(log: LogStorage, snapshot: SnapshotMeta | undefined, end: number): GroupInLog {
  const members = new Map<bigint, RaftMember | undefined>();
  const removed = new Set(snapshot?.removed);
  for (const id of snapshot?.confState.voters ?? []) members.set(id, undefined);
  for (const member of snapshot?.members ?? []) members.set(member.raftId, member);
  for (const { change } of changesIn(log, (snapshot?.index ?? 0) + 1, end)) {
    const { type, nodeId, context } = change;
    if (type === ConfChangeType.ConfChangeRemoveNode) {
      members.delete(nodeId);
      removed.add(nodeId);
    } else members.set(nodeId, context && RaftMemberCodec.decode(context));
  }
  return { members, removed };
}

type PlacedChange = { readonly index: number; readonly change: ConfChange };

function* changesIn(log: LogStorage, from: number, end: number): Generator<PlacedChange, void> {
  for (let index = Math.max(log.firstIndex(), from); index < end;) {
    const entries = log.entries(index, end, READ_BYTES) ?? [];
    for (const { type, data, index: at } of entries) {
      if (type !== EntryType.EntryConfChange || data === undefined) continue;
      yield { index: at, change: ConfChange.decode(data) };
    }
    index += entries.length;
  }
}

/** The end of the entries to keep: before an uncommitted removal of this member, if any. */
function endOfKept(log: LogStorage, raftId: bigint): number {
  const end = log.lastIndex() + 1;
  const { commit } = log.initialState().hardState;
  for (const { index, change } of changesIn(log, commit + 1, end)) {
    const isOwn = change.nodeId === raftId;
    if (isOwn && change.type === ConfChangeType.ConfChangeRemoveNode) return index;
  }
  return end;
}

/** The change that makes a log single-member. */
export type SoleMember = {
  /** The group before the change. */
  readonly group: GroupInLog;
  /** What to store; null when nothing is left to do. */
  readonly persist: Persist | null;
};

/** `self` must not have been removed in this log, because removal is permanent. */
export function soleMember(
  log: LogStorage,
  snapshot: SnapshotMeta | undefined,
  self: RaftMember,
): SoleMember {
  const { hardState: before } = log.initialState();
  const end = endOfKept(log, self.raftId);
  const group = groupIn(log, snapshot, end);
  const term = before.term + 1;
  const entries = changesTo(group, self).map((change, i): Entry => {
    const data = ConfChange.encode(change);
    return { type: EntryType.EntryConfChange, term, index: end + i, data };
  });
  if (entries.length === 0 && end <= log.lastIndex()) {
    // Truncating the log requires an entry to overwrite with.
    entries.push({ type: EntryType.EntryNormal, term, index: end, data: undefined });
  }
  // A removal at the end of the log must also be committed, which could need other members.
  if (entries.length === 0 && before.commit === log.lastIndex()) return { group, persist: null };
  const hardState = { term, vote: NONE, commit: end - 1 + entries.length };
  return { group, persist: { hardState, snapshot: null, entries, mustSync: true } };
}

function changesTo({ members }: GroupInLog, self: RaftMember): ConfChange[] {
  const others = [...members.keys()].filter((id) => id !== self.raftId);
  const removals = others.map((nodeId) =>
    ConfChange.create({ type: ConfChangeType.ConfChangeRemoveNode, nodeId }),
  );
  if (members.has(self.raftId)) return removals;
  const context = RaftMemberCodec.encode(self);
  const type = ConfChangeType.ConfChangeAddNode;
  // First, so that the group is never empty.
  return [ConfChange.create({ type, nodeId: self.raftId, context }), ...removals];
}
