/** Follows the tasks that replace the replicas of a drained node (SVC125). */
import { nodeName, skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { storePullHint } from '../../../shared/model/images/stored-images.ts';
import { MOVE_FAILED } from '../../../shared/model/placement/rebalance.ts';
import { UNLIKE_OLD_TASK } from '../../../shared/model/services/succession.ts';
import { CAUSE_WORDS, firstAwaited, taskCause } from '../../../shared/model/tasks/task-cause.ts';
import { isServing, isUp } from '../../../shared/model/tasks/task-condition.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Node, Task } from '../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';

/** How long the wait lasts after the last task was seen starting, and in all. */
const WAIT_MS = { blocked: 3000, total: 600_000 } as const;
const FAILURES_MAX = 3;
/** How long a replacement must be seen serving. One that crashes at its start also runs for a moment. */
const STEADY_MS = 2000;

type Unready = {
  readonly old: Task;
  readonly nodeId?: string;
  readonly cause: string;
  readonly isBlocked: boolean;
};

const slotOf = ({ serviceId, slot }: Task): string => `${serviceId}.${slot}`;

/** One start timeout is long enough to wait. */
const attemptsFor = ({ status }: Task): number =>
  status.message.includes(CAUSE_WORDS.startTimeout) ? 1 : FAILURES_MAX;

/** @param tasks of the old task's slot */
function unreadyAfter(
  old: Task,
  tasks: readonly Task[],
  isSteady: (task: Task) => boolean,
): Unready[] {
  const next = tasks.find(({ desiredState }) => desiredState <= TaskState.RUNNING);
  if (next !== undefined && isServing(next, undefined) && isSteady(next)) return [];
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

const setAvailability = (node: Node, availability: string): string =>
  skeinCommand('node', 'update', '--availability', availability, nodeName(node));

/** A task that crashes restarts on the same node for as long as that takes tasks. */
const wayBack = (from: Node, to: Node): string =>
  `. It worked on node ${nodeName(from)}; to let it return there from ${nodeName(to)}: ` +
  `${setAvailability(from, 'active')} && ${setAvailability(to, 'pause')}`;

export class Replacements {
  readonly serviceIds: readonly string[];
  #replicas: readonly Task[];
  /** By slot, the IDs of the tasks that were seen. The leader removes a failed replacement. */
  readonly #seen = new Map<string, Set<string>>();
  /** By task, the failures that it has reported. A host group's attempts create no tasks. */
  readonly #messages = new Map<string, Set<string>>();
  #failing: readonly Task[] = [];
  /** By task, when it was first seen serving. */
  readonly #servingSinceMs = new Map<string, number>();
  readonly #noted = new Set<string>();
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
    const isSteady = ({ id }: Task): boolean =>
      nowMs - this.#servingSinceMs.getOrInsert(id, nowMs) >= STEADY_MS;
    this.#unready = this.#replicas.flatMap((old) =>
      unreadyAfter(old, slots.get(slotOf(old)) ?? [], isSteady),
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
    const staying = wanted.filter((task) => this.#replicas.some(({ id }) => id === task.id));
    const failing = staying.filter(({ status }) => status.message.startsWith(MOVE_FAILED));
    // The leader clears the message during the next attempt.
    const earlier = this.#failing.filter((task) => staying.some(({ id }) => id === task.id));
    this.#failing = [...new Map([...earlier, ...failing].map((task) => [task.id, task])).values()];
    for (const { id, status } of failing)
      this.#messages.getOrInsert(id, new Set()).add(status.message);
    return failing.filter(
      (task) =>
        (this.#seen.get(slotOf(task))?.size ?? 0) > 1 + attemptsFor(task) ||
        (this.#messages.get(task.id)?.size ?? 0) >= FAILURES_MAX,
    );
  }

  /** One for each service with a replica that `kept` last saw on the node after a failed attempt. */
  get keptTexts(): string[] {
    return [...new Map(this.#failing.map((task) => [task.serviceId, keptText(task)])).values()];
  }

  /** Stops following the replicas whose slots have a task that stays on their node. */
  forgetStaying(tasks: readonly Task[]): void {
    const staying = tasks.filter(({ desiredState }) => desiredState <= TaskState.RUNNING);
    this.#replicas = this.#replicas.filter(
      (old) => !staying.some((task) => slotOf(task) === slotOf(old) && task.nodeId === old.nodeId),
    );
  }

  /** A line for each service whose replacement answers with a 5xx status, once. */
  newWaits(tasks: readonly Task[]): string {
    let text = '';
    for (const { serviceId, serviceAnnotations, desiredState, status } of tasks) {
      const waits = desiredState === TaskState.RUNNING && status.err.endsWith(UNLIKE_OLD_TASK);
      if (!waits || this.#noted.has(serviceId)) continue;
      this.#noted.add(serviceId);
      text += `The replacement of ${serviceAnnotations.name}: ${status.err}\n`;
    }
    return text;
  }

  /** One for each service with a replacement that is not ready. */
  unready(nodes: readonly Node[]): { readonly old: Task; readonly text: string }[] {
    const byService = new Map(this.#unready.map((each) => [each.old.serviceId, each]));
    return Array.from(byService.values(), ({ old, cause, nodeId }) => {
      const [from, to] = [old.nodeId, nodeId].map((id) => nodes.find((node) => node.id === id));
      const hint = storePullHint(cause, to);
      const { name } = old.serviceAnnotations;
      const text =
        `the drain has stopped a task of service ${name}, and its replacement is not ready: ${cause}${hint}. ` +
        `To follow it: ${skeinCommand('service', 'ps', name)}${from && to && from !== to ? wayBack(from, to) : ''}`;
      return { old, text };
    });
  }
}

export const keptText = ({ serviceAnnotations, status }: Task): string =>
  `a task of service ${serviceAnnotations.name} keeps running there, and ${status.message}`;
