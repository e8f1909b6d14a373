/**
 * Decides which tasks a node starts again by itself after a reboot (AGT40). If a leader responds, it starts none:
 * the leader may have replaced them, and replaces them otherwise.
 */
import type { ResumeDecision } from '../../../shared/lanes/tasks.ts';
import { isVolume } from '../../../shared/model/data/data.ts';
import { writesDataBind } from '../../../shared/model/data/node-data.ts';
import { whyRunsOnce } from '../../../shared/model/services/run-once.ts';
import { CAUSE_WORDS } from '../../../shared/model/tasks/task-cause.ts';
import { Config, Task } from '../../../shared/wire/gen/objects.ts';
import type { ContainerSpec } from '../../../shared/wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../shared/wire/gen/types.ts';
import type { Cancel, Turns } from '../../base/kit/turns.ts';
import type { Log } from '../../log.ts';
import type { ResumeFile } from './resume-file.ts';
import type { TaskStorage } from './task-database.ts';

/** Time for an election, or to try a second manager after one that is down. */
const LEADER_WAIT_MS = 10_000;

export type RebootOptions = {
  readonly database: Pick<TaskStorage, 'all' | 'get'>;
  readonly file: Pick<ResumeFile, 'hasRebooted' | 'config'>;
  readonly turns: Pick<Turns, 'after'>;
  readonly log: Log;
};

const containerOf = ({ spec: { runtime } }: Task): ContainerSpec | undefined =>
  runtime?.case === 'container' ? runtime.value : undefined;

const nameOf = ({ serviceAnnotations: { name }, slot }: Task): string =>
  slot === 0 ? name : `${name}.${slot}`;

const isToRun = ({ desiredState }: Task): boolean =>
  desiredState === TaskState.RUNNING || desiredState === TaskState.COMPLETE;

const hasRunToEnd = ({ status, jobIteration, spec }: Task): boolean => {
  const { ANY } = RestartPolicyRestartCondition;
  const runsToEnd = jobIteration !== undefined || (spec.restart?.condition ?? ANY) !== ANY;
  return runsToEnd && status.state === TaskState.COMPLETE;
};

export class Reboot {
  /** The tasks that were prepared and had not ended when the host went down. Empty without a reboot. */
  readonly taskIds: ReadonlySet<string>;
  readonly #options: RebootOptions;
  readonly #waited = Promise.withResolvers<void>();
  /** The tasks whose decision is pending. */
  readonly #waiting = new Set<string>();
  #cancelTimer: Cancel | undefined;
  #isCancelled = false;

  constructor(options: RebootOptions) {
    this.#options = options;
    const live = (options.file.hasRebooted ? this.#tasks() : []).filter(
      ({ status: { state } }) => state >= TaskState.READY && state <= TaskState.RUNNING,
    );
    this.taskIds = new Set(live.map(({ id }) => id));
  }

  /** Call when the node begins to look for a manager. */
  start(): void {
    if (this.taskIds.size === 0 || this.#isCancelled) return;
    this.#cancelTimer = this.#options.turns.after(LEADER_WAIT_MS, () => {
      this.#logPlan();
      this.#waited.resolve();
    });
  }

  /** Call when a leader has responded. No further task is started again. */
  cancel(): void {
    this.#isCancelled = true;
    this.stop();
    this.#waited.resolve();
  }

  /** Pending decisions stay open, so that the node's next start can make them. */
  stop(): void {
    this.#cancelTimer?.();
  }

  async decide(taskId: string): Promise<ResumeDecision> {
    const bytes = this.#options.database.get(taskId);
    const task = bytes && Task.decode(bytes);
    if (task === undefined || !isToRun(task) || this.#obstacleOf(task) !== undefined)
      return { resumes: false };
    this.#waiting.add(taskId);
    await this.#waited.promise;
    this.#waiting.delete(taskId);
    if (this.#isCancelled) return { resumes: false };
    const configs = this.#configsOf(task).flatMap((one) => (one ? [Config.encode(one)] : []));
    return { resumes: true, configs };
  }

  /** The tasks that should run on this node and do not, each as its name and the cause. */
  stoppedTasks(): string[] {
    return this.#tasks()
      .filter((task) => isToRun(task) && !hasRunToEnd(task))
      .flatMap((task) => {
        const cause = this.#whyStopped(task);
        return cause === '' ? [] : `${nameOf(task)} (${cause})`;
      })
      .toSorted();
  }

  #whyStopped(task: Task): string {
    const { state, err } = task.status;
    if (this.#waiting.has(task.id)) return 'about to start again after a reboot';
    if (state === TaskState.RUNNING) return '';
    if (state === TaskState.COMPLETE) return 'it exited with code 0';
    const obstacle = err === CAUSE_WORDS.hostRestart ? this.#obstacleOf(task) : undefined;
    return obstacle === undefined ? err : `not started after a reboot because ${obstacle}`;
  }

  /** Only a leader knows whether another node has taken over a task's data meanwhile. */
  #obstacleOf(task: Task): string | undefined {
    const { secrets = [], mounts = [] } = containerOf(task) ?? {};
    const once = whyRunsOnce(task);
    if (once !== undefined) return once;
    if (secrets.length > 0) return 'it needs a secret';
    if (mounts.some(isVolume)) return 'it needs a volume';
    if (writesDataBind(task.spec)) return 'it has a writable bind mount';
    return this.#configsOf(task).includes(undefined) ? 'its config was not saved' : undefined;
  }

  #configsOf(task: Task): (Config | undefined)[] {
    return (containerOf(task)?.configs ?? []).map(({ configId }) =>
      this.#options.file.config(configId),
    );
  }

  #tasks(): Task[] {
    return Array.from(this.#options.database.all(), ({ bytes }) => Task.decode(bytes)).filter(
      (task) => containerOf(task) !== undefined,
    );
  }

  #logPlan(): void {
    const { log } = this.#options;
    for (const task of this.#tasks()) {
      if (!this.taskIds.has(task.id) || !isToRun(task) || hasRunToEnd(task)) continue;
      const fields = { task: nameOf(task), taskId: task.id };
      const reason = this.#obstacleOf(task);
      if (reason !== undefined) {
        log.warn({ ...fields, reason }, 'cannot start a task after a reboot without a leader');
      } else if (this.#waiting.has(task.id)) {
        log.info(fields, 'no leader has responded since the reboot; starting a task again');
      }
    }
  }
}
