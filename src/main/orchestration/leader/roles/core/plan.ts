/** Plans role changes from the stored nodes and the raft members (ROLE1 to ROLE4). */
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../../../shared/wire/gen/types.ts';
import type { View } from '../../../../cluster/store/view.ts';

export type Member = { readonly raftId: bigint; readonly nodeId: string };

export type Step =
  /** Remove a member other than the leader. */
  | { readonly do: 'remove'; readonly member: Member }
  /** Transfer leadership, because the leader is to be removed. */
  | { readonly do: 'hand-over' };

export type Plan = {
  /** One step at a time, because a removal changes the plan. */
  readonly step: Step | undefined;
  /** Members that cannot be removed yet without losing quorum. */
  readonly waiting: readonly Member[];
};

export type Group = {
  readonly members: readonly Member[];
  /** The leader's raft ID. */
  readonly self: bigint;
  readonly canRemove: (raftId: bigint) => boolean;
};

export type NodesView = { readonly nodes: Pick<View['nodes'], 'get'> };

/** The node's new role, if it should change now. A raft member stays a manager. */
export function roleDue(node: Node, members: readonly Member[]): NodeRole | undefined {
  const { desiredRole } = node.spec;
  if (desiredRole === node.role) return undefined;
  const mayHave = desiredRole === NodeRole.MANAGER || members.every((m) => m.nodeId !== node.id);
  return mayHave ? desiredRole : undefined;
}

/** The next member to remove, and the removals that are blocked by quorum. */
export function plan(view: NodesView, { members, self, canRemove }: Group): Plan {
  const leaving = members.filter((member) => !belongs(view, member));
  const removable = leaving.filter(({ raftId }) => canRemove(raftId));
  const member = removable.find(({ raftId }) => raftId !== self);
  const waiting = leaving.filter((other) => !removable.includes(other));
  if (member !== undefined) return { step: { do: 'remove', member }, waiting };
  return { step: removable.length > 0 ? { do: 'hand-over' } : undefined, waiting };
}

/** Whether a member's node exists and should be a manager. */
function belongs(view: NodesView, { nodeId }: Member): boolean {
  return view.nodes.get(nodeId)?.spec.desiredRole === NodeRole.MANAGER;
}
