/**
 * Whether a task still is what its service asks for: rolling updates replace the
 * tasks that are not, and `task ls --up-to-date` shows those that are.
 */
import { deepEqual } from '../../kit/deep-equal.ts';
import type { Endpoint, Node, Service, Task } from '../../wire/gen/objects.ts';
import type { ServiceSpec, TaskSpec } from '../../wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../wire/gen/types.ts';
import { hasComposeDefaults } from '../compose-defaults.ts';
import { constraintTest } from '../placement/constraints.ts';
import { replicasShare, sharesData } from '../data/data-sharing.ts';
import { possibleSpecData } from '../data/data.ts';
import { isWaitOutdated } from '../readiness.ts';

/** What is compared of a task; a row of the task table is one, and decodes only when it must. */
export type ComparedTask = {
  /** The service's spec version that the task was made from; -1 when it has none. */
  readonly specVersion: number;
  /** Observed state. */
  readonly state: TaskState;
  readonly desiredState: TaskState;
  shared(): Pick<Task, 'spec' | 'serviceAnnotations'>;
  endpoint(): Endpoint | undefined;
};

/** What `dirtyTest` gives: whether the task must be replaced to match the service. */
export type DirtyTest = (
  task: ComparedTask,
  /** The node the task is on; undefined when it has none, or its node is gone. */
  node: Node | undefined,
) => boolean;

/**
 * Tells of the tasks of one service, as it is now, whether they must be replaced. What tasks share is
 * compared once for all that share it: an update of thousands asks this of each, again and again.
 */
export function dirtyTest(service: Pick<Service, 'spec' | 'specVersion'>): DirtyTest {
  const { spec, specVersion } = service;
  const fits = fitTest(spec.task);
  const { ANY } = RestartPolicyRestartCondition;
  const mayFinish =
    hasComposeDefaults(spec.annotations) && (spec.task.restart?.condition ?? ANY) !== ANY;
  const compared = new Map<TaskSpec, Comparison>();
  return (task, node) => {
    if (specVersion !== undefined && specVersion.index === task.specVersion) return false;
    const { spec: actual, serviceAnnotations } = task.shared();
    const isStarting = task.state < TaskState.RUNNING;
    if (isStarting && isWaitOutdated(serviceAnnotations.labels, spec.annotations.labels))
      return true;
    const known = compared.get(actual);
    const same = known ?? compare(spec.task, actual);
    if (known === undefined) compared.set(actual, same);
    // A task that has done its work needs neither its node nor its image any more (MNG13).
    const isDone = mayFinish && task.state === TaskState.COMPLETE;
    if (!isDone && !same.placement && (!fits(node) || changesSharing(spec, actual))) return true;
    const isSame = isDone || hasItsImage(task) ? same.pulled : same.rest;
    return !isSame || endpointDiffers(service, task.endpoint());
  };
}

/** `dirtyTest` for a single task. */
export const isDirty = (
  service: Pick<Service, 'spec' | 'specVersion'>,
  task: ComparedTask,
  node: Node | undefined,
): boolean => dirtyTest(service)(task, node);

/** Whether the change replaces every running task. A change of placement or registry credentials does not. */
export const replacesRunningTasks = (from: ServiceSpec, to: ServiceSpec): boolean =>
  !compare(from.task, to.task).pulled || !deepEqual(from.endpoint, to.endpoint);

/** Whether the service's last change is a forced restart, and nothing else. */
export const hasOnlyRestarted = ({ spec, previousSpec: before }: Service): boolean =>
  before !== undefined &&
  before.task.forceUpdate !== spec.task.forceUpdate &&
  deepEqual(before, { ...spec, task: { ...spec.task, forceUpdate: before.task.forceUpdate } });

/** Whether a task with one spec is merely a restart of a task with the other. */
export const isSameTask = (a: TaskSpec, b: TaskSpec): boolean => a === b || compare(a, b).pulled;

/** Which parts of two specs are the same. */
type Comparison = {
  readonly placement: boolean;
  /** All but the placement. */
  readonly rest: boolean;
  /** All but the placement and how the image is pulled, which does not matter once that has happened. */
  readonly pulled: boolean;
};

const bare = (spec: TaskSpec): TaskSpec => ({ ...spec, placement: undefined });

function compare(wanted: TaskSpec, actual: TaskSpec): Comparison {
  const rest = deepEqual(bare(wanted), bare(actual));
  return {
    placement: deepEqual(wanted.placement, actual.placement),
    rest,
    pulled: rest || deepEqual(withoutPulling(bare(wanted)), withoutPulling(bare(actual))),
  };
}

function withoutPulling(spec: TaskSpec): TaskSpec {
  const { runtime } = spec;
  if (runtime?.case !== 'container') return spec;
  return {
    ...spec,
    runtime: { case: 'container', value: { ...runtime.value, pullOptions: undefined } },
  };
}

/** Whether a node satisfies the spec's constraints, so that a task there may stay where it is. */
function fitTest({ placement }: TaskSpec): (node: Node | undefined) => boolean {
  let fits: ReturnType<typeof constraintTest> | undefined;
  return (node) => {
    if (node === undefined) return false;
    fits ??= constraintTest(placement?.constraints ?? []);
    return fits(node);
  };
}

/** Whether the new placement separates replicas that shared their data, or joins them (DATA3). */
function changesSharing(spec: ServiceSpec, { placement }: TaskSpec): boolean {
  if (!sharesData(spec)) return false;
  const before = { ...spec, task: { ...spec.task, placement } };
  return possibleSpecData(spec).some(
    (use) => replicasShare(spec, use) !== replicasShare(before, use),
  );
}

function hasItsImage(task: ComparedTask): boolean {
  return (
    task.desiredState <= TaskState.RUNNING &&
    task.state >= TaskState.READY &&
    task.state <= TaskState.RUNNING
  );
}

function endpointDiffers(service: Pick<Service, 'spec'>, endpoint: Endpoint | undefined): boolean {
  return endpoint !== undefined && !deepEqual(service.spec.endpoint, endpoint.spec);
}
