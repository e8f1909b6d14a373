/** How far a promotion or a demotion has come, and what it waits for, from the nodes that a manager shows. */
import { isReachableManager } from '../../model/states.ts';
import type { Node } from '../../wire/gen/objects.ts';
import type { StatusResponse } from '../../wire/gen/operations.ts';
import { NodeRole, NodeStatusState } from '../../wire/gen/types.ts';

export type RoleChange =
  | { readonly state: 'done' }
  /** `why` completes the sentence "it is not … yet: …". `step` names a normal step, which is a fault only if it lasts. */
  | { readonly state: 'waiting'; readonly why: string; readonly step?: string }
  /** It will not happen any more. */
  | { readonly state: 'over'; readonly why: string };

const waiting = (why: string): RoleChange => ({ state: 'waiting', why });
const joining = (why: string): RoleChange => ({
  state: 'waiting',
  why,
  step: 'joining the managers',
});
const over = (why: string): RoleChange => ({ state: 'over', why });
const DONE: RoleChange = { state: 'done' };

export function judgeRoleChange(
  nodes: readonly Node[],
  nodeId: string,
  wanted: NodeRole,
): RoleChange {
  const node = nodes.find(({ id }) => id === nodeId);
  if (node === undefined) return over('the node was removed');
  if (node.spec.desiredRole !== wanted) return over('its role was changed again in the meantime');
  return wanted === NodeRole.MANAGER ? judgePromotion(node) : judgeDemotion(nodes, node);
}

function judgePromotion(node: Node): RoleChange {
  if (node.role === NodeRole.MANAGER && isReachableManager(node)) return DONE;
  if (node.status.state !== NodeStatusState.READY) {
    return waiting('the node is not ready; it will become a manager when it reconnects');
  }
  if (node.role !== NodeRole.MANAGER) return waiting('the leader has not changed its role yet');
  const { managerStatus } = node;
  if (managerStatus !== undefined) {
    return joining(`the managers cannot reach it at ${managerStatus.addr}`);
  }
  return joining(
    'it has not joined the raft group; check its daemon log, and that the other managers can ' +
      'reach its --listen-remote-api address',
  );
}

/** A new manager is reachable before it has the log up to its own addition. A Docker Engine does not report that. */
export function judgeCatchUp({ manager, peers }: StatusResponse, nodeId: string): RoleChange {
  const report = [manager, ...peers.map((peer) => peer.manager)].find(
    (each) => each?.nodeId === nodeId,
  );
  return report === undefined || report.members.some(({ raftId }) => raftId === report.raftId)
    ? DONE
    : waiting("it is still receiving the cluster's state");
}

function judgeDemotion(nodes: readonly Node[], node: Node): RoleChange {
  if (node.managerStatus !== undefined) return waiting(whyStillMember(nodes, node));
  return node.role === NodeRole.WORKER ? DONE : waiting('the leader has not changed its role yet');
}

function whyStillMember(nodes: readonly Node[], node: Node): string {
  const others = nodes.filter((n) => n.managerStatus !== undefined && n.id !== node.id);
  const missing = others.filter((other) => !isReachableManager(other));
  if (others.length - missing.length > others.length / 2) {
    const leads = node.managerStatus?.leader === true;
    return leads
      ? 'leadership must move to another manager first'
      : 'the leader has not removed it from the raft group yet';
  }
  const names = missing.map(
    ({ id, description, managerStatus }) =>
      `${description?.hostname || id} (${managerStatus?.addr ?? ''})`,
  );
  return `removing it would lose quorum; unreachable managers: ${names.join(', ')}`;
}
