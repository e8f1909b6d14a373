/** Plans a rebalancing, and makes its moves. The leader carries out each move by itself once it has begun. */
import { MOVE_FAILED } from '../model/placement/rebalance.ts';
import { UNLIKE_OLD_TASK } from '../model/services/succession.ts';
import { Code, hasCode, unless } from '../rpc/errors.ts';
import type { RebalancePlan, TaskMove } from '../wire/gen/operator.ts';
import { NodeStatusState, TaskState } from '../wire/gen/types.ts';
import { POLL_MS } from './changes.ts';
import type { Cluster } from './cluster.ts';
import { ClientError } from './errors.ts';
import { requireFeature } from './features.ts';
import { isGone, Outage } from './outage.ts';
import { unlessUnanswered } from './unanswered.ts';

export type RebalanceOptions = {
  /** All services if absent or empty. */
  readonly serviceIds?: readonly string[];
  readonly maxMoves?: number | undefined;
};

/** Changes nothing. Waits for the nodes to reconnect after a leader change. */
export async function planRebalance(
  cluster: Cluster,
  { serviceIds = [], maxMoves = 0 }: RebalanceOptions = {},
): Promise<RebalancePlan> {
  await requireFeature(cluster, 'rebalance');
  return await retrying(cluster, () => cluster.operator.GetRebalancePlan({ serviceIds, maxMoves }));
}

export type MoveEvent = { readonly move: TaskMove } & (
  | { readonly type: 'started' | 'moved'; readonly newTaskId: string }
  | { readonly type: 'failed'; readonly cause: string }
);

export type MoveOptions = {
  /** For all moves together. 0, the default, waits without a limit. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
  /** Called repeatedly while a new task waits because it answers with a 5xx status. */
  readonly onWait?: (move: TaskMove, cause: string) => void;
};

/** Moves that are in progress at once. */
const PARALLEL_MAX = 8;

/**
 * Begins the moves in their order, each when no earlier one that it conflicts with is in progress. After a failure no
 * further move begins, and those in progress are followed to their end. Continues after a leader change.
 *
 * @throws ClientError `timeout`, `interrupted`, or `unavailable` after a minute without a manager. The leader then
 * finishes or undoes the moves in progress.
 */
export async function* moveTasks(
  cluster: Cluster,
  moves: readonly TaskMove[],
  { timeoutMs = 0, signal, onWait }: MoveOptions = {},
): AsyncGenerator<MoveEvent, void> {
  const { clock } = cluster;
  const deadlineMs = timeoutMs > 0 ? clock.nowMs() + timeoutMs : Infinity;
  const ask = <T>(call: () => Promise<T>): Promise<T> => {
    signal?.throwIfAborted();
    if (clock.nowMs() >= deadlineMs) throw new ClientError('timeout', `timed out; ${AFTERWARDS}`);
    const limits = { deadlineMs, signal };
    return unlessUnanswered(retrying(cluster, call, limits), deadlineMs - clock.nowMs(), signal);
  };
  const waiting = moves.toReversed();
  const open = new Map<TaskMove, string>();
  const note = (event: MoveEvent): MoveEvent => {
    if (event.type === 'started') open.set(event.move, event.newTaskId);
    else open.delete(event.move);
    if (event.type === 'failed') waiting.length = 0;
    return event;
  };
  try {
    while (waiting.length + open.size > 0) {
      const next = waiting.at(-1);
      if (next !== undefined && mayBegin(next, [...open.keys()])) {
        waiting.pop();
        yield note(await ask(() => begin(cluster, next)));
        continue;
      }
      await clock.sleep(POLL_MS, signal);
      const events = await ask(() =>
        Promise.all(
          Array.from(open, ([move, newTaskId]) => outcomeOf(cluster, move, newTaskId, onWait)),
        ),
      );
      yield* events.filter((event) => event !== undefined).map(note);
    }
  } catch (error) {
    if (signal?.aborted !== true) throw error;
    throw new ClientError('interrupted', `interrupted; ${AFTERWARDS}`, { cause: error });
  }
}

const AFTERWARDS = 'moves in progress continue in the cluster, and no other move begins';

/** A node that gives up a task may be making room for the next one. */
const mayBegin = ({ serviceId, toNodeId }: TaskMove, open: readonly TaskMove[]): boolean =>
  open.length < PARALLEL_MAX &&
  open.every(
    (other) =>
      other.serviceId !== serviceId && ![other.toNodeId, other.fromNodeId].includes(toNodeId),
  );

async function begin({ operator }: Cluster, move: TaskMove): Promise<MoveEvent> {
  try {
    const { newTaskId } = await operator.MoveTask({ taskId: move.taskId, nodeId: move.toNodeId });
    return { type: 'started', move, newTaskId };
  } catch (error) {
    if (!hasCode(error, Code.FAILED_PRECONDITION)) throw error;
    return { type: 'failed', move, cause: error.message.replace(/^cannot move the task: /, '') };
  }
}

/** Undefined while the move is in progress, which includes the stop of the old task. */
async function outcomeOf(
  { control }: Cluster,
  move: TaskMove,
  newTaskId: string,
  onWait: MoveOptions['onWait'],
): Promise<MoveEvent | undefined> {
  const { tasks } = await control.ListTasks({ filters: { idPrefixes: [move.taskId, newTaskId] } });
  const [old, next] = [move.taskId, newTaskId].map((id) => tasks.find((task) => task.id === id));
  const isOldWanted = old !== undefined && old.desiredState <= TaskState.RUNNING;
  if (next === undefined || next.desiredState > TaskState.RUNNING) {
    const { message = '' } = isOldWanted ? old.status : {};
    const cause = message.startsWith(MOVE_FAILED)
      ? message.slice(MOVE_FAILED.length)
      : next?.status.err || 'the new task was stopped before the move had finished';
    return { type: 'failed', move, cause };
  }
  if (next.status.err.endsWith(UNLIKE_OLD_TASK)) onWait?.(move, next.status.err);
  if (isOldWanted || next.status.state !== TaskState.RUNNING) return undefined;
  if (old !== undefined && old.status.state <= TaskState.RUNNING) {
    const response = await unless(Code.NOT_FOUND, control.GetNode({ nodeId: old.nodeId }));
    const state = response?.node?.status.state ?? NodeStatusState.DOWN;
    if (state !== NodeStatusState.DOWN) return undefined;
  }
  return { type: 'moved', move, newTaskId };
}

/** All calls of a rebalancing are safe to repeat. */
async function retrying<T>(
  { clock }: Cluster,
  call: () => Promise<T>,
  { deadlineMs = Infinity, signal }: { deadlineMs?: number; signal?: AbortSignal | undefined } = {},
): Promise<T> {
  const outage = new Outage(clock.nowMs, {
    givenUp: (why, seconds) => `cannot rebalance: no answer from a leader for ${seconds} s: ${why}`,
  });
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if (!isGone(error)) throw error;
      outage.goesOn(error, clock.nowMs() >= deadlineMs);
    }
    await clock.sleep(POLL_MS, signal);
  }
}
