/** Follows the tasks that replace the replicas of a drained node (SVC125). */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { storePullHint } from '../../../shared/model/images/stored-images.ts';
import { MOVE_FAILED } from '../../../shared/model/placement/rebalance.ts';
import { firstAwaited, taskCause } from '../../../shared/model/tasks/task-cause.ts';
import { isServing, isUp } from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';

/** How long the wait lasts after the last task was seen starting, and in all. */
const WAIT_MS = { blocked: 3000, total: 600_000 } as const;
const FAILURES_MAX = 3;

type Unready = {
  readonly old: Task;
  readonly nodeId?: string;
  readonly cause: string;
  readonly isBlocked: boolean;
};

const slotOf = ({ serviceId, slot }: Task): string => `${serviceId}.${slot}`;

/** @param tasks of the old task's slot */
function unreadyAfter(old: Task, tasks: readonly Task[]): Unready[] {
  const next = tasks.find(({ desiredState }) => desiredState <= TaskState.RUNNING);
  if (next !== undefined && isServing(next, undefined)) return [];
  const failed = tasks.filter(
    ({ meta, status, specVersion }) =>
      (status.state === TaskState.FAILED || status.state === TaskState.REJECTED) &&
      specVersion?.index === (next ?? old).specVersion?.index &&
      millisOf(meta.createdAt) > millisOf(old.meta.createdAt),
  );
  if (next === undefined || failed.length >= FAILURES_MAX)
    return failed
      .slice(-1)
      .map(({ status, nodeId }) => ({ old, nodeId, cause: status.err, isBlocked: true }));
  const { status } = next;
  const hasNoNode = status.state < TaskState.ASSIGNED && status.err !== '';
  const code = taskCause(status);
  // The drain reports data that stays behind separately.
  if (hasNoNode && (code === 'volume-wait' || code === 'directory-wait')) return [];
  const isBlocked =
    hasNoNode || status.state > TaskState.RUNNING || firstAwaited(status) !== undefined;
  return [{ old, cause: status.err || 'it is still starting', isBlocked }];
}

export class Replacements {
  readonly serviceIds: readonly string[];
  readonly #replicas: readonly Task[];
  /** By slot, the IDs of the tasks that were seen. The leader removes a failed replacement. */
  readonly #seen = new Map<string, Set<string>>();
  #unready: readonly Unready[] = [];
  #sinceMs: number | undefined;
  #startingAtMs: number | undefined;

  /** @param tasks those of the node, before the drain */
  constructor(tasks: readonly Task[]) {
    this.#replicas = tasks.filter(
      (task) => task.slot > 0 && task.jobIteration === undefined && isUp(task, undefined),
    );
    this.serviceIds = [...new Set(this.#replicas.map(({ serviceId }) => serviceId))];
  }

  /** Returns whether the wait is over. @param tasks of `serviceIds` */
  observe(tasks: readonly Task[], nowMs: number): boolean {
    const slots = Map.groupBy(tasks, slotOf);
    this.#unready = this.#replicas.flatMap((old) =>
      unreadyAfter(old, slots.get(slotOf(old)) ?? []),
    );
    this.#sinceMs ??= nowMs;
    if (this.#unready.some(({ isBlocked }) => !isBlocked)) this.#startingAtMs = nowMs;
    return (
      this.#unready.length === 0 ||
      nowMs - (this.#startingAtMs ?? this.#sinceMs) >= WAIT_MS.blocked ||
      nowMs - this.#sinceMs >= WAIT_MS.total
    );
  }

  /** The replicas that still run on the node because their replacements keep failing. Call it repeatedly. */
  kept(tasks: readonly Task[]): Task[] {
    const wanted = tasks.filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
    for (const task of wanted) this.#seen.getOrInsert(slotOf(task), new Set()).add(task.id);
    return wanted.filter(
      (task) =>
        task.status.message.startsWith(MOVE_FAILED) &&
        this.#replicas.some(({ id }) => id === task.id) &&
        (this.#seen.get(slotOf(task))?.size ?? 0) > 1 + FAILURES_MAX,
    );
  }

  /** One for each service with a replacement that is not ready. */
  unready(nodes: readonly Node[]): { readonly old: Task; readonly text: string }[] {
    const byService = new Map(this.#unready.map((each) => [each.old.serviceId, each]));
    return Array.from(byService.values(), ({ old, cause, nodeId }) => {
      const hint = storePullHint(
        cause,
        nodes.find(({ id }) => id === nodeId),
      );
      const { name } = old.serviceAnnotations;
      const text =
        `the drain has stopped a task of service ${name}, and its replacement is not ready: ${cause}${hint}. ` +
        `To follow it: ${skeinCommand('service', 'ps', name)}`;
      return { old, text };
    });
  }
}

export const keptText = ({ serviceAnnotations, status }: Task): string =>
  `a task of service ${serviceAnnotations.name} keeps running there, and ${status.message}`;
