/**
 * A restore of several parts stops their whole stack (BAK41). A service without a volume could otherwise
 * finish a request on the new data that it began on the old.
 */
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../shared/wire/gen/types.ts';
import { VolumeOperationStep, type VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../store/view.ts';
import { volumeRecords } from '../stored.ts';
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

/** The volume that keeps the service's stack stopped, preferably one that is stuck. */
export function haltingVolumeOf(view: View, service: Service): Volume | undefined {
  const stack = stackOf(service) ?? '';
  if (stack === '') return undefined;
  const volumes = volumeRecords.all(view).filter(({ value }) => haltedStackOf(value) === stack);
  return volumes.find(({ value }) => value.operation?.error !== '') ?? volumes[0];
}

/** Whether a halt stops this task. It spares a long-running task that would never be replaced. */
export const stopsWithStack = (row: TaskRow): boolean =>
  row.desiredState > TaskState.RUNNING ||
  (row.desiredState === TaskState.RUNNING &&
    row.shared().spec.restart?.condition !== RestartPolicyRestartCondition.NONE);

const servicesOfStack = (view: View, stack: string): readonly Service[] =>
  stack === '' ? [] : [...view.services.all()].filter((service) => stackOf(service) === stack);

/** The tasks that must have ended before the stack's data is replaced. */
export const haltedTasksOf = (view: View, stack: string): readonly TaskRow[] =>
  servicesOfStack(view, stack)
    .flatMap(({ id }) => view.tasks.byService(id))
    .filter(stopsWithStack);
