/** Which nodes are down, for code that counts many tasks. */
import { isNodeOrEngineDown } from '../../../shared/model/tasks/task-condition.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';

type DownNodeOf = (task: Pick<TaskRow, 'nodeId'>) => Node | undefined;

/** By edition of the table of nodes, and then by node ID. */
const judged = new WeakMap<object, Map<string, Node | undefined>>();

/**
 * Returns a task's node only if it is down. Each node is judged once until a node changes, however many
 * services and listings ask. The result is valid as long as the view.
 */
export function downNodes({ nodes }: View): DownNodeOf {
  const known = judged.getOrInsertComputed(nodes.edition, () => new Map());
  const read = (id: string): Node | undefined => {
    const node = nodes.get(id);
    return isNodeOrEngineDown(node) ? node : undefined;
  };
  return ({ nodeId }) => known.getOrInsertComputed(nodeId, read);
}
