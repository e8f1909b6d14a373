/** The `Operator` calls that plan a rebalancing and begin one move. */
import { awaitsOthers, NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { MOVES_MAX } from '../../../shared/model/placement/rebalance.ts';
import { isWanted } from '../../../shared/model/states.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import { failedPrecondition, found, invalidArgument } from '../../../shared/rpc/refusals.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type {
  GetRebalancePlanRequest,
  MoveTaskRequest,
  MoveTaskResponse,
  RebalancePlan,
} from '../../../shared/wire/gen/operator.ts';
import { beginMove, checkMove } from '../leader/rebalance/begin.ts';
import { planRebalance } from '../leader/rebalance/planning.ts';
import { movedFromOf } from '../leader/services/core/move.ts';
import type { View } from '../../cluster/store/view.ts';
import type { ControlContext } from './context.ts';

/** Nodes, services or moves that are handled in one turn of the event loop. */
const PIECES_PER_TURN = 16;

export async function getRebalancePlan(
  { store, nextTurn }: ControlContext,
  { serviceIds: named, maxMoves }: GetRebalancePlanRequest,
  signal: AbortSignal,
): Promise<RebalancePlan> {
  if (maxMoves > MOVES_MAX) {
    throw invalidArgument(`cannot plan ${maxMoves} moves: the limit is ${MOVES_MAX} in one plan`);
  }
  const serviceIds = store.head((view) => {
    refuseWhileReconnecting(view.nodes.all());
    const ids = named.length > 0 ? new Set(named) : Iterator.from(view.services.all()).map(idOf);
    return Array.from(ids, (id) => found(view.services.get(id), 'service', id))
      .toSorted((a, b) => (a.spec.annotations.name < b.spec.annotations.name ? -1 : 1))
      .map(idOf);
  });
  const options = { serviceIds, explainsAll: named.length > 0, movesMax: maxMoves || MOVES_MAX };
  const pieces = planRebalance(store, options);
  for (let count = 1; ; count += 1) {
    const { done, value } = pieces.next();
    if (done === true) return value;
    if (count % PIECES_PER_TURN !== 0) continue;
    await nextTurn();
    signal.throwIfAborted();
  }
}

const idOf = ({ id }: { readonly id: string }): string => id;

export function moveTask(
  { store, env }: ControlContext,
  request: MoveTaskRequest,
): Promise<MoveTaskResponse> {
  return store.update((tx) => {
    const begun = begunBefore(tx, request);
    if (begun !== undefined) return { newTaskId: begun };
    const nodeIds = [request.nodeId, tx.tasks.get(request.taskId)?.nodeId ?? ''];
    refuseWhileReconnecting(nodeIds.flatMap((id) => tx.nodes.get(id) ?? []));
    const move = checkMove(tx, request);
    if (typeof move === 'string') throw failedPrecondition(`cannot move the task: ${move}`);
    return { newTaskId: beginMove(tx, env, move) };
  });
}

/** A client repeats the call if it lost the response. */
const begunBefore = (view: View, { taskId, nodeId }: MoveTaskRequest): string | undefined =>
  view.tasks.byNode(nodeId).find((row) => isWanted(row) && movedFromOf(row) === taskId)?.id;

/** Nodes that have not reached a new leader yet would look as if they could take no tasks. */
function refuseWhileReconnecting(nodes: Iterable<Node>): void {
  if (Iterator.from(nodes).some(isSettlingAfterElection)) {
    throw new RpcError(Code.UNAVAILABLE, 'nodes are still reconnecting to the leader; try again');
  }
}

const isSettlingAfterElection = (node: Node): boolean =>
  node.status.message === NODE_MESSAGE.leaderChange || awaitsOthers(node);
