/**
 * A restore of several parts stops their whole stack (BAK41). A service without a volume could otherwise
 * finish a request on the new data that it began on the old.
 */
import { withDependencies } from '../../../../shared/model/depends-on.ts';
import { isNodeOrEngineDown } from '../../../../shared/model/tasks/task-condition.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../../shared/wire/gen/types.ts';
import { VolumeProgress } from '../../../../shared/wire/gen/volume_jobs.ts';
import {
  VolumeOperationStep,
  type VolumeRecord,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { activeVolumes, volumeRecords } from '../stored.ts';
import type { Volume } from './groups.ts';

/** The stack that uses the volume, or else the one that has declared it. Empty if there is none. */
export function owningStackOf(view: View, { stack, users }: VolumeRecord): string {
  const stacks = users
    .flatMap(({ service }) => view.services.byName(service) ?? [])
    .flatMap((service) => stackOf(service) ?? []);
  return stacks.includes(stack) ? stack : (stacks[0] ?? stack);
}

/** The stack that must not run now because of this volume. Empty if there is none. */
export function haltedStackOf({ operation, unswapped }: VolumeRecord): string {
  const isStopping = operation !== undefined && operation.step >= VolumeOperationStep.STOPPING;
  return (isStopping ? operation : unswapped)?.stack ?? '';
}

/** By edition of the table of resources. */
const restored = new WeakMap<object, readonly Volume[]>();

/** The volumes that halt a stack or were ever restored. Every slot of a stack asks, and there are seldom any. */
export const restoredVolumes = (view: View): readonly Volume[] =>
  restored.getOrInsertComputed(view.resources.edition, () =>
    activeVolumes(view).filter(
      ({ value }) => haltedStackOf(value) !== '' || value.rewinds.length > 0,
    ),
  );

/** The volume that keeps the service's stack stopped, preferably one that is stuck. */
export function haltingVolumeOf(view: View, service: Service): Volume | undefined {
  const stack = stackOf(service) ?? '';
  if (stack === '') return undefined;
  const volumes = restoredVolumes(view).filter(({ value }) => haltedStackOf(value) === stack);
  return volumes.find(({ value }) => value.operation?.error !== '') ?? volumes[0];
}

/** Whether a halt stops this task. It spares a long-running task that would never be replaced. */
export const stopsWithStack = (row: TaskRow): boolean =>
  row.desiredState > TaskState.RUNNING ||
  (row.desiredState === TaskState.RUNNING &&
    row.shared().spec.restart?.condition !== RestartPolicyRestartCondition.NONE);

const servicesOfStack = (view: View, stack: string): readonly Service[] =>
  stack === '' ? [] : view.services.find('stack', stack);

/** The tasks that must have ended before the stack's data is replaced. */
export const haltedTasksOf = (view: View, stack: string): readonly TaskRow[] =>
  servicesOfStack(view, stack)
    .flatMap(({ id }) => view.tasks.byService(id))
    .filter(stopsWithStack);

/** Whether the task may have a container on a node that can still report its end. */
export function mayRunWithEngineUp(view: View, { state, nodeId }: TaskRow): boolean {
  const node = view.nodes.get(nodeId);
  if (node === undefined || isNodeOrEngineDown(node)) return false;
  return state >= TaskState.ASSIGNED && state <= TaskState.RUNNING;
}

/** In a halted stack, the services with data, and what they depend on, stop after all others (BAK47). */
export function haltedBefore(view: View, service: Service): readonly Service[] {
  if (haltingVolumeOf(view, service) === undefined) return [];
  const all = servicesOfStack(view, stackOf(service) ?? '');
  const users = new Set(
    volumeRecords
      .all(view)
      .flatMap(({ value }) => (value.hasOnlySentFiles ? [] : value.users))
      .map((user) => user.service),
  );
  const withData = all.filter(({ spec }) => users.has(spec.annotations.name));
  const late = withDependencies(withData, all);
  const isLate = [...late].some(({ id }) => id === service.id);
  return isLate ? all.filter((other) => !late.has(other)) : [];
}

/** Names the tasks that a restore of several parts has told to stop, and still waits for. */
export function haltProgressOf(
  view: View,
  { operation }: VolumeRecord,
): VolumeProgress | undefined {
  if (operation?.step !== VolumeOperationStep.STOPPING) return undefined;
  const names = haltedTasksOf(view, operation.stack)
    .filter((row) => mayRunWithEngineUp(view, row) && row.desiredState >= TaskState.SHUTDOWN)
    .map((row) => `${row.shared().serviceAnnotations.name}.${row.slot || row.nodeId}`);
  if (names.length === 0) return undefined;
  return VolumeProgress.create({ awaitedTasks: [...new Set(names)].toSorted() });
}
