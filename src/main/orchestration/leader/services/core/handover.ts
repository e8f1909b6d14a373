/**
 * Decides when a stop-first update may stop a running task: once the new task's image is on the
 * node (SVC80, SVC81).
 */
import { isDead } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';

/**
 * If a new task has neither a node nor an error after this long, assume that it may need a resource
 * or port that the old task holds.
 */
const UNPLACED_MS = 10_000;
/**
 * How often to check whether a node has reconnected to a new leader. This needs polling, because a
 * reconnection changes no task.
 */
const RECONNECT_POLL_MS = 1000;

/** The state of an image pull on a node. `error` is empty unless the pull failed. */
export type Pull = { readonly isDone: boolean; readonly error: string };

export const PULLED: Pull = { isDone: true, error: '' };

export type Handover =
  | { readonly kind: 'stop' }
  | { readonly kind: 'wait'; readonly untilMs: number }
  /** The new task's image cannot be pulled, so it is rejected and the old task keeps running. */
  | { readonly kind: 'reject'; readonly err: string };

export const STOP: Handover = { kind: 'stop' };
const WAIT: Handover = { kind: 'wait', untilMs: Infinity };

type Context = {
  readonly nodeOf: (row: TaskRow) => Node | undefined;
  /**
   * Asks a node to pull the task's image, and returns the pull's state. Later calls for the same
   * task only return the state.
   */
  readonly pull: ((row: TaskRow, nodeId: string) => Pull) | undefined;
  readonly nowMs: number;
};

/**
 * Whether the old task runs on a node that is not down, so that stopping it early would cause
 * downtime.
 */
export const isWorthKeeping = (old: TaskRow, { nodeOf }: Pick<Context, 'nodeOf'>): boolean =>
  old.state === TaskState.RUNNING && !isDead(nodeOf(old));

export function handoverOf(old: TaskRow, next: TaskRow, context: Context): Handover {
  const { nodeOf, pull, nowMs } = context;
  const isPrepared = next.state >= TaskState.READY || next.desiredState > TaskState.READY;
  if (isPrepared || !isWorthKeeping(old, context)) return STOP;
  if (next.state >= TaskState.ASSIGNED) return WAIT;
  const untilMs = next.createdAtMs + UNPLACED_MS;
  if (next.err === '' && nowMs < untilMs) return { kind: 'wait', untilMs };
  // The new task may be waiting for the old task's resources or ports. It would then go to the old
  // task's node, so pull the image there before stopping the old task.
  const node = nodeOf(old);
  if (node?.status.state !== NodeStatusState.READY)
    return { kind: 'wait', untilMs: nowMs + RECONNECT_POLL_MS };
  const { isDone, error } = pull?.(next, node.id) ?? PULLED;
  if (!isDone) return WAIT;
  if (error === '') return STOP;
  const { runtime } = next.shared().spec;
  const image = runtime?.case === 'container' ? runtime.value.image : '';
  const hostname = node.description?.hostname ?? node.id;
  // The message starts with Docker Engine's own text, from which `taskCause` recognizes the
  // failure.
  const err = `No such image: ${image} (pulling it failed: ${error}) (node ${hostname})`;
  return { kind: 'reject', err };
}
