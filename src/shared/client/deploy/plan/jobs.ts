/** What a plan does about jobs: their defaults, and which of them run (RLS9). */
import { deepEqual } from '../../../kit/deep-equal.ts';
import { isJob } from '../../../model/checks/service-checks.ts';
import { awaitedJobs } from '../../../model/services/releases.ts';
import { scheduleOf } from '../../../model/services/schedule.ts';
import { contestedTargets } from '../../../model/data/sent-directories.ts';
import { isStopped } from '../../../model/stopped.ts';
import { isServer } from '../../../model/services/servers.ts';
import { withTask } from '../../../spec/edit.ts';
import { DOCKER_LABEL } from '../../../stack/labels.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import {
  RestartPolicy,
  RestartPolicyRestartCondition,
  UpdateConfigFailureAction,
} from '../../../wire/gen/types.ts';
import { type Draft, nameOf } from '../draft.ts';
import { runsWhenStored } from './last-runs.ts';
import { isChanging, type Transition } from '../order.ts';

const { ANY, NONE, ON_FAILURE } = RestartPolicyRestartCondition;

/** A stored service cannot change its mode, and a job runs as well in either of these two. */
function inStoredMode(spec: ServiceSpec, stored: ServiceSpec | undefined): ServiceSpec {
  const { mode } = spec;
  if (mode?.case === 'replicated' && stored?.mode?.case === 'replicatedJob') {
    const { replicas } = mode.value;
    const value = { totalCompletions: replicas, maxConcurrent: replicas };
    return { ...spec, mode: { ...stored.mode, value }, update: undefined, rollback: undefined };
  }
  if (mode?.case !== 'replicatedJob' || stored?.mode?.case !== 'replicated') return spec;
  const { totalCompletions: replicas, maxConcurrent } = mode.value;
  const isAllAtOnce = maxConcurrent === 0n || maxConcurrent >= replicas;
  return isAllAtOnce ? { ...spec, mode: { ...stored.mode, value: { replicas } } } : spec;
}

/** A service that is not a job, and is restarted after every exit, would never complete. */
function withOneAttempt(spec: ServiceSpec): ServiceSpec {
  const { restart } = spec.task;
  if (restart !== undefined) {
    const repeats = !isJob(spec) && restart.condition === ANY;
    return repeats ? withTask(spec, { restart: { ...restart, condition: ON_FAILURE } }) : spec;
  }
  return withTask(spec, { restart: RestartPolicy.create({ condition: NONE }) });
}

/** Rolling a migration back would run the previous one again. */
function withoutRollback(spec: ServiceSpec): ServiceSpec {
  const { update } = spec;
  if (update?.failureAction !== UpdateConfigFailureAction.ROLLBACK) return spec;
  return { ...spec, update: { ...update, failureAction: UpdateConfigFailureAction.PAUSE } };
}

export class Jobs {
  readonly #draft: Draft;
  /** The names of the services whose completion another one of the stack awaits after the deploy. */
  readonly #awaited: ReadonlySet<string>;
  /** A rollback restores specs as they were, and cluster files have Swarm's meaning. */
  readonly #hasDefaults: boolean;
  /** For a rollback: the jobs whose sent files may still be in their volumes. Nodes undo those of a failed one. */
  readonly #leftFiles: readonly ServiceSpec[];

  constructor(draft: Draft, isRollback: boolean) {
    const { desired, current } = draft;
    const names = new Set(desired.services.map(({ annotations }) => annotations.name));
    const kept = draft
      .owned(current.services)
      .filter(
        (each) => !names.has(nameOf(each)) && (!draft.prunes || draft.keeps.has(nameOf(each))),
      );
    this.#draft = draft;
    this.#hasDefaults = desired.owner.label === DOCKER_LABEL && !isRollback;
    this.#leftFiles = (isRollback ? draft.owned(current.services) : [])
      .filter((each) => runsWhenStored(each) && !names.has(nameOf(each)) && !this.hasFailed(each))
      .map(({ spec }) => spec);
    // A job that is deployed ahead of its service must have the spec that it will have then, or it would run again.
    const { pending = [] } = desired.selection ?? {};
    this.#awaited = new Set(
      [...desired.services, ...pending, ...kept.map(({ spec }) => spec)].flatMap(awaitedJobs),
    );
  }

  /** Gives the awaited and the scheduled jobs of a Compose file one attempt, unless it asks for more. */
  withDefaults(spec: ServiceSpec, stored: ServiceSpec | undefined): ServiceSpec {
    if (!this.#hasDefaults) return spec;
    if (scheduleOf(spec) !== undefined) return isJob(spec) ? withOneAttempt(spec) : spec;
    if (!this.#awaited.has(spec.annotations.name) || isServer(spec)) return spec;
    return withOneAttempt(withoutRollback(inStoredMode(spec, stored)));
  }

  isAwaited(service: Service): boolean {
    return this.#awaited.has(nameOf(service)) && runsWhenStored(service);
  }

  hasFailed({ id }: Service): boolean {
    return this.#draft.current.lastRuns?.get(id) === 'failed';
  }

  isUndone({ id }: Service): boolean {
    return this.#draft.current.lastRuns?.get(id) === 'undone';
  }

  hasEnded({ id, spec }: Service): boolean {
    return (
      this.#hasDefaults && !isStopped(spec) && this.#draft.current.ended?.includes(id) === true
    );
  }

  /** False once the restart is stored, so the plan of a later phase does not repeat it (REG12). */
  isReloaded({ spec: { annotations, task } }: Service): boolean {
    return (this.#draft.desired.reloaded ?? []).some(
      ({ name, forceUpdate }) => name === annotations.name && forceUpdate === task.forceUpdate,
    );
  }

  /** Whether a running service needs a new task to get its own sent files back (RLS22). */
  hasReplacedFilesOf({ id, spec }: Service): boolean {
    const isIdle =
      isJob(spec) || isStopped(spec) || this.#draft.current.idle?.includes(id) === true;
    return !isIdle && contestedTargets(spec, this.#leftFiles).length > 0;
  }

  /**
   * Forces a new run after one that has failed or was undone. A changed service that runs once is forced too: otherwise the
   * completed task of an equal, earlier spec would pass for the new one.
   */
  withRun(transition: Transition): Transition {
    const { before, after } = transition;
    if (before === undefined) return transition;
    const { task } = after.spec;
    const isForced = deepEqual(task, before.spec.task)
      ? (runsWhenStored(after) && (this.hasFailed(before) || this.isUndone(before))) ||
        this.hasEnded(after) ||
        this.hasReplacedFilesOf(after)
      : this.isAwaited(after) && !isJob(after.spec);
    if (!isForced && !this.isReloaded(before)) return transition;
    const spec = withTask(after.spec, { forceUpdate: task.forceUpdate + 1 });
    return { role: 'updated', before, after: { ...after, spec } };
  }

  /** Whether the deploy starts a run of this service, or waits for one that has begun. */
  runs(transition: Transition): boolean {
    const { role, after } = transition;
    if (role === 'unchanged') return this.#draft.current.lastRuns?.get(after.id) === 'open';
    return (
      isChanging(transition) &&
      (this.isAwaited(after) || (isJob(after.spec) && runsWhenStored(after)))
    );
  }
}
