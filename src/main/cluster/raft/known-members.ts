import type { RaftMember } from '../../../shared/wire/gen/raft.ts';

/** The membership according to the entries applied so far. */
export type ReplayedGroup = {
  readonly members: () => readonly RaftMember[];
  readonly isRemoved: (raftId: bigint) => boolean;
};

/** A member that announced its own address. */
export type Met = {
  readonly member: RaftMember;
  /** Its address in the log at that time; undefined if the log did not have it. */
  readonly insteadOf: string | undefined;
};

/**
 * The peers that a member sends to and votes for. Besides the log's members:
 * - The members at join time, until the log has them. Otherwise a group whose second member has no
 *   log yet could not elect a leader.
 * - While the log does not include `self`, it predates the join, so the addresses from the join
 *   override its stale ones.
 * - An announced address overrides the log's. Otherwise a group of two could not elect a leader to
 *   commit the new address.
 */
export function knownMembers(
  replayed: ReplayedGroup,
  self: bigint,
  atJoin: readonly RaftMember[],
  met: ReadonlyMap<bigint, Met> = new Map(),
): readonly RaftMember[] {
  const log = replayed.members();
  const isOlder = log.every(({ raftId }) => raftId !== self);
  const newer = new Map(isOlder ? atJoin.map((member) => [member.raftId, member]) : []);
  const members = log.map(
    (member) => met.get(member.raftId)?.member ?? newer.get(member.raftId) ?? member,
  );
  const ids = new Set(members.map(({ raftId }) => raftId));
  const others = [...atJoin, ...[...met.values()].map(({ member }) => member)];
  const hints = others.filter(({ raftId }) => !ids.has(raftId) && !replayed.isRemoved(raftId));
  return [...members, ...hints];
}

/** Drops announced addresses for which the log has since had a change. */
export function stillMet(
  replayed: ReplayedGroup,
  met: ReadonlyMap<bigint, Met>,
): ReadonlyMap<bigint, Met> {
  const addresses = new Map(replayed.members().map(({ raftId, addr }) => [raftId, addr]));
  return new Map(
    [...met].filter(
      ([raftId, { insteadOf }]) =>
        !replayed.isRemoved(raftId) && addresses.get(raftId) === insteadOf,
    ),
  );
}
