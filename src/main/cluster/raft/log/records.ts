/** Encodes and decodes the log's own records. */
import { ClusterSnapshot } from '../../../../shared/wire/gen/snapshot.ts';
import { SnapshotMetadata } from '../../../../shared/wire/gen/raftpb.ts';
import type { SnapshotMeta } from './durable-log.ts';
import type { JournalPosition } from './journal.ts';

/** A snapshot, and how many pieces and bytes its content has. */
export type Description = {
  readonly meta: SnapshotMeta;
  readonly pieces: number;
  readonly bytes: number;
};

/** Content bytes, piece count and raft metadata length; raft and cluster metadata follow. */
const HEAD_BYTES = 16;

export function encodeMeta({ meta, pieces, bytes }: Description): Buffer {
  const { index, term, confState, members, removed } = meta;
  const raft = SnapshotMetadata.encode({ index, term, confState });
  const cluster = ClusterSnapshot.encode({ members, removed });
  const head = Buffer.alloc(HEAD_BYTES);
  head.writeDoubleLE(bytes, 0);
  head.writeUInt32LE(pieces, 8);
  head.writeUInt32LE(raft.length, 12);
  return Buffer.concat([head, raft, cluster]);
}

export function decodeMeta(stored: Buffer): Description {
  const bytes = stored.readDoubleLE(0);
  const pieces = stored.readUInt32LE(8);
  const split = HEAD_BYTES + stored.readUInt32LE(12);
  const raft = SnapshotMetadata.decode(stored.subarray(HEAD_BYTES, split));
  return { bytes, pieces, meta: { ...raft, ...ClusterSnapshot.decode(stored.subarray(split)) } };
}

/** One save, encrypted as in the database. */
export type Saved = {
  readonly hardState: Buffer | undefined;
  /** In order; they replace everything from the first one's index on. */
  readonly entries: readonly EncryptedEntry[];
};

export type EncryptedEntry = { readonly index: number; readonly encrypted: Buffer };

/** In a journal record, each part starts with its index and length. The hard state, if any, is first, with index 0. */
const PART_HEAD_BYTES = 12;

export function decodeSaved(bytes: Buffer): Saved {
  let hardState: Buffer | undefined;
  const entries: EncryptedEntry[] = [];
  for (let at = 0; at < bytes.length;) {
    const index = bytes.readDoubleLE(at);
    const end = at + PART_HEAD_BYTES + bytes.readUInt32LE(at + 8);
    const encrypted = bytes.subarray(at + PART_HEAD_BYTES, end);
    if (index === 0) hardState = encrypted;
    else entries.push({ index, encrypted });
    at = end;
  }
  return { hardState, entries };
}

export function encodeJournalMark({ number, offset }: JournalPosition): Buffer {
  const bytes = Buffer.alloc(16);
  bytes.writeDoubleLE(number, 0);
  bytes.writeDoubleLE(offset, 8);
  return bytes;
}

export const decodeJournalMark = (stored: Buffer): JournalPosition => ({
  number: stored.readDoubleLE(0),
  offset: stored.readDoubleLE(8),
});

type LogPosition = { readonly index: number; readonly term: number };

export function encodePosition({ index, term }: LogPosition): Buffer {
  const mark = Buffer.alloc(16);
  mark.writeDoubleLE(index, 0);
  mark.writeDoubleLE(term, 8);
  return mark;
}

export const decodePosition = (stored: Buffer): LogPosition => ({
  index: stored.readDoubleLE(0),
  term: stored.readDoubleLE(8),
});
