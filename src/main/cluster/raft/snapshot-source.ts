/** A snapshot for another member. It is streamed, so it is never in memory as a whole. */
import assert from 'node:assert/strict';
import {
  type Message,
  MessageType,
  type SnapshotMetadata,
} from '../../../shared/wire/gen/raftpb.ts';
import { snapshotHeader } from '../store/entry-codec.ts';
import type { DurableLog } from './log/durable-log.ts';

/** Can be read once, until it is disposed of. */
export type SnapshotSource = Disposable & {
  readonly metadata: SnapshotMetadata;
  /** Concatenated, a `docker.swarmkit.v1.Snapshot`. No piece is much larger than an object. */
  readonly pieces: Iterable<Uint8Array>;
};

/** Opens the log's newest snapshot in the wire format. */
export function openSnapshot(log: DurableLog): SnapshotSource {
  const stored = log.readSnapshot();
  assert(stored !== undefined, 'compacted entries must be covered by a snapshot');
  const { index, term, confState, members, removed } = stored.meta;
  return {
    metadata: { index, term, confState },
    pieces: (function* pieces() {
      yield snapshotHeader({ members, removed }, stored.bytes);
      yield* stored.chunks;
    })(),
    [Symbol.dispose]: () => stored[Symbol.dispose](),
  };
}

/** The message with the snapshot's content inlined, as the receiver sees it. */
export function withSnapshot(message: Message, open: () => SnapshotSource): Message {
  if (message.type !== MessageType.MsgSnap) return message;
  using source = open();
  return {
    ...message,
    snapshot: { metadata: source.metadata, data: Buffer.concat([...source.pieces]) },
  };
}
