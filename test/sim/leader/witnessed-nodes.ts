/** The nodes controller of one term, with a check that the term gives no task to a node that has not registered in it. */
import { Nodes } from '../../../src/main/orchestration/leader/nodes/nodes.ts';
import type { Leading } from '../../../src/main/cluster/store/controller.ts';
import type { Change } from '../../../src/main/cluster/store/transaction.ts';
import { TaskState } from '../../../src/shared/wire/gen/types.ts';
import type { World } from '../world.ts';

/** In every second seed, the leader awaits its nodes as that of a large cluster does (HBT15). */
export const countsAsLarge = ({ seed }: World): boolean => seed % 2n === 0n;

export class WitnessedNodes extends Nodes {
  readonly #registered = new Set<string>();

  constructor(leading: Leading, world: World, nodeId: string) {
    const largeAbove = countsAsLarge(world) ? 0 : Infinity;
    super(leading, { nodeId, callersWait: () => false, turns: world.time.turns, largeAbove });
    leading.store.watch(({ changes }) => {
      for (const id of changes.flatMap(assignedNode)) {
        if (!this.#registered.has(id))
          world.fail(new Error(`${id} got a task before it registered`));
      }
    });
  }

  override register(...args: Parameters<Nodes['register']>): Promise<void> {
    this.#registered.add(args[0]);
    return super.register(...args);
  }
}

function assignedNode(change: Change): string | [] {
  if (change.kind !== 'task' || change.object.state !== TaskState.ASSIGNED) return [];
  const isNew =
    change.action === 'update' ? change.old.state < TaskState.ASSIGNED : change.action === 'create';
  return isNew ? change.object.nodeId : [];
}
