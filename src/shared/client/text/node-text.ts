/** A node's state in words, for the CLI and the console. */
import { engineOutageOf, outageMessage } from '../../model/nodes/engine-outage.ts';
import type { Node } from '../../wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../wire/gen/specs.ts';
import { NodeRole, NodeStatusState, RaftMemberStatusReachability } from '../../wire/gen/types.ts';
import { wordFor } from '../../spec/message-json.ts';
import { byAlphabet } from '../../kit/alphabet.ts';

export const statusWord = ({ status }: Node): string => wordFor(NodeStatusState, status.state);
export const availabilityWord = ({ spec }: Node): string =>
  wordFor(NodeSpecAvailability, spec.availability);

/** The leader's message, or the outage of the node's engine if a Docker Engine as leader has ignored it. */
export function statusMessage({ status, description }: Node): string {
  const outage = engineOutageOf(description);
  return status.message === '' && outage !== undefined ? outageMessage(outage) : status.message;
}

/** By host name. */
export function nodesInOrder(nodes: readonly Node[]): readonly Node[] {
  return nodes.toSorted((a, b) =>
    byAlphabet(a.description?.hostname ?? '', b.description?.hostname ?? ''),
  );
}

export function managerWord({ managerStatus, role }: Node): string {
  if (managerStatus === undefined) return role === NodeRole.MANAGER ? 'unknown' : '';
  if (managerStatus.leader) return 'leader';
  return wordFor(RaftMemberStatusReachability, managerStatus.reachability);
}
