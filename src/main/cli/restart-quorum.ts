/** Whether the other managers keep their quorum while a node restarts. */
import type { ClusterStatus } from '../../shared/client/nodes/cluster-status.ts';
import { nodeName } from '../../shared/client/diagnosis/diagnosis.ts';
import type { Node } from '../../shared/wire/gen/objects.ts';

/** One or two managers cannot keep their quorum, so they may restart. */
export function whyQuorumNeeds(managers: ClusterStatus, node: Node): string | undefined {
  const { members, needed, answering, works, problem } = managers;
  if (!works) return problem;
  const isVoting = members.some(({ nodeId, answers }) => nodeId === node.id && answers);
  if (!isVoting || members.length <= 2 || answering > needed) return undefined;
  const missing = members.filter(({ answers }) => !answers).map(({ name }) => name);
  return `a restart of ${nodeName(node)} would lose quorum; start or demote the unreachable managers: ${missing.join(', ')}`;
}
