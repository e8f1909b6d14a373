/** The services that run once, and that a rollback would run again (MNG17). */
import { replacesRunningTasks } from '../../../model/services/dirty.ts';
import { isUp } from '../../../model/tasks/task-condition.ts';
import { BRIEF } from '../../../rpc/brief.ts';
import { Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import { RestartPolicyRestartCondition, TaskState } from '../../../wire/gen/types.ts';
import type { Control } from '../../cluster.ts';
import { type Finding, taskCount, warning } from '../../consequences/facts.ts';
import { isOneOff } from '../../rollout/convergence.ts';
import { nameOf } from '../draft.ts';

/** @param specs those that the rollback stores. Jobs and awaited services are not among them */
export async function readReruns(
  control: Control,
  stored: readonly Service[],
  specs: readonly ServiceSpec[],
): Promise<readonly Finding[]> {
  const byName = new Map(stored.map((service) => [nameOf(service), service]));
  const started = specs
    .filter((spec) => taskCount(spec) > 0 && isOneOff({ ...Service.create(), spec }))
    .map((spec) => ({ spec, before: byName.get(spec.annotations.name) }))
    .filter(({ spec, before }) => before === undefined || replacesRunningTasks(before.spec, spec));
  const serviceIds = started.flatMap(({ before }) => before?.id ?? []);
  const { tasks } =
    serviceIds.length === 0
      ? { tasks: [] }
      : await control.ListTasks({ filters: { serviceIds } }, { metadata: BRIEF });
  const tasksOf = Map.groupBy(tasks, ({ serviceId }) => serviceId);
  return started.flatMap(({ spec, before }) => {
    const own = tasksOf.get(before?.id ?? '') ?? [];
    const hasCompleted = own.some(({ status }) => status.state === TaskState.COMPLETE);
    const isNone = spec.task.restart?.condition === RestartPolicyRestartCondition.NONE;
    if (!hasCompleted && (!isNone || own.some((task) => isUp(task, undefined)))) return [];
    const { name } = spec.annotations;
    const text = `service ${name} runs once, and this runs its earlier version again. A rollback skips it if another service awaits it with service_completed_successfully`;
    return warning('rerun', name, '', text);
  });
}
