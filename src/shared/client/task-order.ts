/** The names and the order of tasks in lists. */
import { byAlphabet } from '../kit/alphabet.ts';
import { taskName } from '../model/names.ts';
import { millisOf } from '../model/time.ts';
import type { Task } from '../wire/gen/objects.ts';
import { TaskState } from '../wire/gen/types.ts';

/** `web.2`: the name without the task's id. */
export function slotName(task: Task): string {
  const name = taskName(task);
  return name.endsWith(`.${task.id}`) ? name.slice(0, -task.id.length - 1) : name;
}

/** The fields that decide a task's position in a list. */
export type TaskPosition = Pick<Task, 'slot' | 'nodeId' | 'desiredState'> & {
  /** Needed only in slot 0. */
  readonly annotations?: Pick<Task['annotations'], 'name'> | undefined;
  readonly serviceAnnotations: Pick<Task['serviceAnnotations'], 'name'>;
  readonly status: Pick<Task['status'], 'state'>;
  readonly meta: Pick<Task['meta'], 'createdAt' | 'version'>;
};

/** Whether a task is not meant to run any more: a job's is meant to until it has come to its end. */
export const isOver = ({
  desiredState,
  status: { state },
}: Pick<TaskPosition, 'desiredState' | 'status'>): boolean =>
  desiredState > TaskState.COMPLETE ||
  (desiredState === TaskState.COMPLETE && state >= TaskState.COMPLETE);

/** The node that is its slot, if one is: the first slot of a job has the number 0 too, and says so in its name. */
const slotNode = ({ slot, nodeId, annotations, serviceAnnotations }: TaskPosition): string =>
  slot !== 0 || annotations?.name.startsWith(`${serviceAnnotations.name}.0.`) === true
    ? ''
    : nodeId;

/** Slot by slot: what is meant to run, then earlier attempts, the newest first. */
export function inOrder<Row extends { readonly task: TaskPosition }>(
  rows: readonly Row[],
): readonly Row[] {
  return rows.toSorted(
    ({ task: a }, { task: b }) =>
      byAlphabet(a.serviceAnnotations.name, b.serviceAnnotations.name) ||
      a.slot - b.slot ||
      byAlphabet(slotNode(a), slotNode(b)) ||
      Number(isOver(a)) - Number(isOver(b)) ||
      millisOf(b.meta.createdAt) - millisOf(a.meta.createdAt) ||
      b.meta.version.index - a.meta.version.index,
  );
}

/** Of rows in order: the tasks that have not ended, and each slot's latest task and latest failure. */
export function withoutHistory<Row extends { readonly task: TaskPosition }>(
  rows: readonly Row[],
): readonly Row[] {
  const slots = Map.groupBy(
    rows,
    ({ task }) => `${task.serviceAnnotations.name} ${task.slot} ${slotNode(task)}`,
  );
  return [...slots.values()].flatMap((slot) => {
    const failure = slot.find(
      ({ task: { status } }) =>
        status.state === TaskState.FAILED || status.state === TaskState.REJECTED,
    );
    return slot.filter(
      (row, at) => at === 0 || row === failure || row.task.status.state <= TaskState.RUNNING,
    );
  });
}
