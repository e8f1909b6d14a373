/** Rebalances the services that have `rebalance: auto`, one move at a time in the whole cluster. */
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { rebalanceModeOf } from '../../../../shared/model/placement/rebalance.ts';
import { hasEnded, isDead, isWanted } from '../../../../shared/model/states.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { TaskMove } from '../../../../shared/wire/gen/operator.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type {
  Controller,
  Enqueue,
  Leading,
  Reconciliation,
} from '../../../cluster/store/controller.ts';
import { beginMove, checkMove } from './begin.ts';
import { planRebalance } from './planning.ts';
import { moveOf } from './read.ts';

/** How long a node must have been available before it receives tasks. */
const SETTLE_MS = 300_000;
const PLAN_EVERY_MS = 60_000;
const POLL_MS = 1000;
const KEY = 'all';

export class AutoRebalance implements Controller {
  readonly name = 'rebalance';
  readonly ignoresTasks = true;
  readonly #leading: Leading;
  readonly #serviceIds = new Set<string>();
  /** Services whose last move failed. They wait for a change of their spec, or for a node to become available. */
  readonly #failed = new Set<string>();
  /** By node ID. A new leader starts these times again. */
  readonly #availableSinceMs = new Map<string, number>();
  #current: TaskMove | undefined;

  constructor(leading: Leading) {
    this.#leading = leading;
  }

  onChanges(changes: readonly Change[], enqueue: Enqueue): void {
    const wasIdle = this.#serviceIds.size === 0;
    for (const change of changes) {
      const isRemoved = change.action === 'remove';
      if (change.kind === 'node') this.#onNode(change.object, isRemoved);
      if (change.kind !== 'service') continue;
      const { id, spec } = change.object;
      if (change.action !== 'update' || change.old.spec !== spec) this.#failed.delete(id);
      if (!isRemoved && rebalanceModeOf(spec) === 'auto') this.#serviceIds.add(id);
      else this.#serviceIds.delete(id);
    }
    if (wasIdle && this.#serviceIds.size > 0) enqueue(KEY);
  }

  #onNode(node: Node, isRemoved: boolean): void {
    if (isRemoved || !isAvailable(node)) this.#availableSinceMs.delete(node.id);
    else if (!this.#availableSinceMs.has(node.id)) {
      this.#availableSinceMs.set(node.id, this.#leading.env.nowMs());
      this.#failed.clear();
    }
  }

  *reconcile(): Reconciliation {
    const { store, env, log } = this.#leading;
    if (store.head((view) => this.#isMoving(view))) return env.nowMs() + POLL_MS;
    if (this.#serviceIds.size === 0) return undefined;
    const { moves } = yield* planRebalance(store, {
      serviceIds: [...this.#serviceIds.difference(this.#failed)],
      explainsAll: true,
      movesMax: 1,
      receives: this.#receives,
    });
    const [move] = moves;
    const checked = move && store.head((view) => this.#check(view, move));
    if (move === undefined || typeof checked !== 'object') return env.nowMs() + PLAN_EVERY_MS;
    yield (tx) => {
      beginMove(tx, env, checked);
      this.#current = move;
    };
    log.info(fieldsOf(move), 'moving a task to rebalance its service');
    return env.nowMs() + POLL_MS;
  }

  readonly #receives = ({ id }: Pick<Node, 'id'>): boolean =>
    (this.#availableSinceMs.get(id) ?? Infinity) + SETTLE_MS <= this.#leading.env.nowMs();

  #check(view: View, { serviceId, taskId, toNodeId: nodeId }: TaskMove) {
    const isDue = this.#serviceIds.has(serviceId) && this.#receives({ id: nodeId });
    return isDue ? checkMove(view, { taskId, nodeId }) : undefined;
  }

  /** Whether the last move is still in progress. Notes its failure otherwise. */
  #isMoving(view: View): boolean {
    const move = this.#current;
    const old = view.tasks.get(move?.taskId ?? '');
    if (move !== undefined && old !== undefined) {
      const isStopping = !hasEnded(old) && !isDead(view.nodes.get(old.nodeId));
      if (isWanted(old) ? moveOf(view, old) !== undefined : isStopping) return true;
      if (isWanted(old)) {
        this.#failed.add(move.serviceId);
        this.#leading.log.warn(fieldsOf(move), `rebalancing stopped; the task ${old.message}`);
      }
    }
    this.#current = undefined;
    return false;
  }
}

const fieldsOf = ({ service, slot, fromNode, toNode }: TaskMove) => ({
  task: `${service}.${slot}`,
  from: fromNode,
  to: toNode,
});
