/** Which nodes share a Docker Engine, and so its volumes, as the workers of `skein up` do. */
import { hostIdOf } from '../../../shared/model/nodes/plugins.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { View } from '../../cluster/store/view.ts';

/** The address is part of it because cloned hosts can report the same engine id. */
export function machineOf(node: Node): string {
  const host = hostIdOf(node);
  return host === undefined ? node.id : `${host} ${node.status.addr}`;
}

/** The nodes that have the same volumes as this one, itself included, in order of ID; none if it was removed. */
export function nodesOfMachine(view: View, nodeId: string): readonly Node[] {
  const node = view.nodes.get(nodeId);
  if (node === undefined) return [];
  const host = hostIdOf(node);
  if (host === undefined) return [node];
  return view.nodes
    .find('host', host)
    .filter(({ status }) => status.addr === node.status.addr)
    .toSorted((a, b) => (a.id < b.id ? -1 : 1));
}

export const isSameMachine = (view: View, nodeId: string, otherId: string): boolean =>
  nodeId === otherId || nodesOfMachine(view, nodeId).some(({ id }) => id === otherId);
