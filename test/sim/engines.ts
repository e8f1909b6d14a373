/**
 * Docker Engines among the managers: what SwarmKit's members do otherwise than Skein's. Their raft is the same
 * here; they say what SwarmKit's calls can say, and no more.
 */
import { type Message, MessageType } from '../../src/shared/wire/gen/raftpb.ts';
import { toConfState } from '../../src/main/cluster/raft/core/configuration.ts';
import type { SimulatedLog } from './disk.ts';

/**
 * An engine that leads sends its newest snapshot, however old: with the members of that time, or (`newer
 * engine`) with those of now.
 */
export type Make = 'skein' | 'engine' | 'newer engine';

/** Has a leader take its newest snapshot for one that all members are in. */
export function sendNewestSnapshot(log: SimulatedLog, voters: () => readonly bigint[]): void {
  const newest = log.snapshot.bind(log);
  log.snapshot = () => {
    const { data, metadata } = newest();
    return { data, metadata: { ...metadata, confState: toConfState(voters()) } };
  };
}

/** A message as it leaves an engine that names the members of now. */
export function withMembersOfNow(message: Message, voters: readonly bigint[]): Message {
  if (message.type !== MessageType.MsgSnap || message.snapshot === undefined) return message;
  const { data, metadata } = message.snapshot;
  return {
    ...message,
    snapshot: { data, metadata: { ...metadata, confState: toConfState(voters) } },
  };
}
