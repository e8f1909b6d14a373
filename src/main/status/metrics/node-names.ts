/** The value of the label `node`. */
import { nodeName } from '../../cluster/link/no-link.ts';
import type { View } from '../../cluster/store/view.ts';

/** A node chooses its own host name. */
const LENGTH_MAX = 255;
const SHORT_ID = 8;

export type NodeNames = (nodeId: string) => string;

/** Host names, with the start of the ID where several nodes have the same one. */
export function nodeNames({ nodes }: Pick<View, 'nodes'>): NodeNames {
  const byName = Map.groupBy(nodes.all(), (node) => nodeName(node.id, node).slice(0, LENGTH_MAX));
  const names = new Map<string, string>();
  for (const [name, group] of byName) {
    for (const { id } of group) {
      names.set(id, group.length === 1 ? name : `${name}-${id.slice(0, SHORT_ID)}`);
    }
  }
  return (nodeId) => names.get(nodeId) ?? nodeId;
}
