/** Which nodes share a Docker Engine, and so its volumes, as the workers of `skein up` do. */
import { WeakCache } from '../../../shared/kit/weak-cache.ts';
import { HOST_PLUGIN } from '../../../shared/model/nodes/plugins.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { View } from '../../cluster/store/view.ts';

/** The address is part of it because cloned hosts can report the same engine id. */
export function machineOf({ id, description, status }: Node): string {
  const host = description?.engine?.plugins.find(({ type }) => type === HOST_PLUGIN)?.name;
  return host === undefined ? id : `${host} ${status.addr}`;
}

/** By edition of the table of nodes. */
const machines = new WeakCache<object, ReadonlyMap<string, readonly Node[]>>();

/** The nodes that have the same volumes as this one, itself included; none if it was removed. */
export function nodesOfMachine(view: View, nodeId: string): readonly Node[] {
  const node = view.nodes.get(nodeId);
  if (node === undefined) return [];
  const machine = machineOf(node);
  if (machine === nodeId) return [node];
  let known = machines.get(view.nodes.edition);
  if (known === undefined) {
    known = Map.groupBy(view.nodes.all(), machineOf);
    machines.set(view.nodes.edition, known);
  }
  return known.get(machine) ?? [node];
}

export const isSameMachine = (view: View, nodeId: string, otherId: string): boolean =>
  nodeId === otherId || nodesOfMachine(view, nodeId).some(({ id }) => id === otherId);
