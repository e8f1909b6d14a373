/**
 * Finds out whether a joining manager was already added by an attempt whose response was lost.
 *
 * The leader adds a member before it responds. If either side crashes in between, the new member
 * counts towards the quorum without knowing it. A group of two then cannot elect a leader, so
 * retrying the join cannot work. The members' applied state gives the answer without a leader.
 *
 * Adopting the raft ID is safe because this node has never voted or acknowledged under it. That
 * does not hold for an ID that it used before with a log that is now gone, so a manager that has
 * not yet seen that ID's removal must not revive it.
 */
import type { ManagerReport } from '../../../shared/wire/gen/operations.ts';
import type { RaftMember } from '../../../shared/wire/gen/raft.ts';

/** This node's member record, and the group's members. */
export type Adoption = { readonly member: RaftMember; readonly members: readonly RaftMember[] };

/** The joining node. */
export type Joiner = {
  readonly nodeId: string;
  readonly clusterId: string;
  /** Whether this node has used the raft ID before. */
  readonly hasHeld: (raftId: bigint) => boolean;
};

/**
 * This node's membership according to the managers' reports; undefined if it is not a member.
 *
 * The report with the highest applied index decides, since it includes the others' state. Reports
 * of removed managers may be stale and are ignored.
 */
export function adoptionOf(reports: readonly ManagerReport[], node: Joiner): Adoption | undefined {
  const ours = reports.filter(({ clusterId }) => clusterId === node.clusterId);
  const removed = new Set(ours.flatMap(({ removedMembers }) => removedMembers));
  const newest = ours
    .filter(({ raftId }) => raftId !== 0n && !removed.has(raftId))
    .reduce<ManagerReport | undefined>(
      (best, next) => (best === undefined || next.appliedIndex > best.appliedIndex ? next : best),
      undefined,
    );
  const member = newest?.members.find(({ nodeId }) => nodeId === node.nodeId);
  if (newest === undefined || member === undefined) return undefined;
  if (removed.has(member.raftId) || node.hasHeld(member.raftId)) return undefined;
  return { member, members: newest.members };
}
