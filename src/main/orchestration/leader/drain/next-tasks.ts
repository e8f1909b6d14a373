/** The services that have no task to take out, and whose next task will need a node (DRN5). */
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { scheduleOf } from '../../../../shared/model/services/schedule.ts';
import { isLive } from '../../../../shared/model/states.ts';
import { isStopped, startedSpec } from '../../../../shared/model/stopped.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import { slotsOfAll, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { taskTemplate } from '../services/core/task-template.ts';
import { volumesOn } from '../volume-moves/choose.ts';
import type { DryRun } from './placer.ts';

export type NextTask = {
  readonly row: TaskRow;
  readonly service: Service;
  /** Those that stay on the node. */
  readonly volumes: readonly Volume[];
};

/**
 * Writes a task for each scheduled job, stopped service, and other idle service with a volume on the node. These tasks
 * are not wanted, so that they hold no room and tie no other task.
 *
 * @param ending the IDs of the tasks that the drain ends
 */
export function createNextTasks(
  { tx, env }: DryRun,
  nodeId: string,
  ending: ReadonlySet<string>,
): readonly NextTask[] {
  const staying = volumesOn(tx, volumeRecords.all(tx), nodeId).filter(({ value }) =>
    isSticky(value.mode),
  );
  const bound = new Map(slotsOfAll(tx, staying).map((each) => [each.service.id, each]));
  const [cluster] = tx.clusters.all();
  return [...tx.services.all()].flatMap((stored) => {
    const { id: serviceId, spec } = stored;
    const isScheduled = scheduleOf(spec) !== undefined;
    if (isRun(spec.annotations) || !(isScheduled || isStopped(spec) || bound.has(serviceId)))
      return [];
    const live = tx.tasks.byService(serviceId).filter(isLive);
    if (!live.every(({ id }) => isScheduled && ending.has(id))) return [];
    const service = { ...stored, spec: startedSpec(spec) };
    tx.services.update(service);
    const { slot = 1, volumes = [] } = bound.get(serviceId) ?? {};
    const id = env.newId();
    const template = taskTemplate(service, cluster, TaskState.SHUTDOWN, timestampOf(env.nowMs()));
    tx.tasks.createMany(template, [{ id, slot, nodeId: '', name: id }]);
    const row = tx.tasks.get(id);
    const own = staying.filter((volume) => volumes.some((each) => each.id === volume.id));
    return row === undefined ? [] : { row, service, volumes: own };
  });
}
