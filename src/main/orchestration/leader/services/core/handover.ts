/** When a stop-first update may stop a running task: once the image of its successor is on the node (SVC80, SVC81). */
import { isDead } from '../../../../../shared/model/states.ts';
import type { Node } from '../../../../../shared/wire/gen/objects.ts';
import { NodeStatusState, TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../../cluster/store/view.ts';

/** A task that has neither a node nor an error after this long may be waiting for its predecessor too. */
const UNPLACED_MS = 10_000;
/** No change of the slot announces that a node has reconnected to a new leader. */
const RECONNECT_POLL_MS = 1000;

/** `error` says why the node lacks the image. */
export type Pull = { readonly isDone: boolean; readonly error: string };

export const PULLED: Pull = { isDone: true, error: '' };

export type Handover =
  | { readonly kind: 'stop' }
  | { readonly kind: 'wait'; readonly untilMs: number }
  /** The successor has failed before it had a node. */
  | { readonly kind: 'reject'; readonly err: string };

export const STOP: Handover = { kind: 'stop' };
const WAIT: Handover = { kind: 'wait', untilMs: Infinity };

type Context = {
  readonly nodeOf: (row: TaskRow) => Node | undefined;
  /** Has that node pull the task's image, once. */
  readonly pull: ((row: TaskRow, nodeId: string) => Pull) | undefined;
  readonly nowMs: number;
};

/** Whether stopping the task early would cost anything. */
export const isWorthKeeping = (old: TaskRow, { nodeOf }: Pick<Context, 'nodeOf'>): boolean =>
  old.state === TaskState.RUNNING && !isDead(nodeOf(old));

export function handoverOf(old: TaskRow, next: TaskRow, context: Context): Handover {
  const { nodeOf, pull, nowMs } = context;
  const isPrepared = next.state >= TaskState.READY || next.desiredState > TaskState.READY;
  if (isPrepared || !isWorthKeeping(old, context)) return STOP;
  if (next.state >= TaskState.ASSIGNED) return WAIT;
  const untilMs = next.createdAtMs + UNPLACED_MS;
  if (next.err === '' && nowMs < untilMs) return { kind: 'wait', untilMs };
  // It may need what the old task holds, and then gets that task's node.
  const node = nodeOf(old);
  if (node?.status.state !== NodeStatusState.READY)
    return { kind: 'wait', untilMs: nowMs + RECONNECT_POLL_MS };
  const { isDone, error } = pull?.(next, node.id) ?? PULLED;
  if (!isDone) return WAIT;
  if (error === '') return STOP;
  const { runtime } = next.shared().spec;
  const image = runtime?.case === 'container' ? runtime.value.image : '';
  const hostname = node.description?.hostname ?? node.id;
  // The first words are Docker Engine's, by which the cause is recognized.
  const err = `No such image: ${image} (pulling it failed: ${error}) (node ${hostname})`;
  return { kind: 'reject', err };
}
