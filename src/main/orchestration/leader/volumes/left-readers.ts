/** Finds the readers that a volume's new writer would leave on other nodes (VOL17). */
import { keepsReplicasApart } from '../../../../shared/model/data/data-sharing.ts';
import { declaredSpecData } from '../../../../shared/model/data/data.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf, writtenNamesOf } from '../../../workloads/volumes/bindings.ts';
import { placedTasks } from '../../../workloads/volumes/mounts.ts';
import { dataPinOf } from './data-pin.ts';
import { hasStarted } from './evidence.ts';
import { losesNothingElsewhere, placedTasksOf } from './host-pin.ts';

/** The volumes that the service is about to write to for the first time. An upgrade or an unchanged deploy has none. */
function firstWrites(view: View, service: Service): ReadonlySet<string> {
  const namesOf = (rows: readonly TaskRow[]): Set<string> =>
    new Set(rows.flatMap((row) => writtenNamesOf(view, row)));
  const started = view.tasks.byService(service.id).filter(hasStarted);
  return namesOf(placedTasksOf(view, service)).difference(namesOf(started));
}

/** Whether the task's successor would get the volume on another node. */
function isVolumeElsewhere(view: View, row: TaskRow, name: string): boolean {
  const task = claimantOf(row);
  const isBound = bindingsOf(view, task).some((each) => each.name === name && each.record);
  const { homes, problem } = dataPinOf(view, task);
  return isBound && problem === '' && homes?.includes(row.nodeId) === false;
}

export function readersLeftBy(view: View, serviceId: string): readonly string[] {
  const writer = view.services.get(serviceId);
  if (writer === undefined || isRun(writer.spec.annotations)) return [];
  const names = [...firstWrites(view, writer)];
  if (names.length === 0) return [];
  const readers = view.services
    .find('stack', stackOf(writer) ?? '')
    .filter((each) => losesNothingElsewhere(view, each))
    .map(({ spec }) => spec)
    .filter(
      (spec) => !keepsReplicasApart(spec) && !declaredSpecData(spec).some((use) => use.writes),
    )
    .map(({ annotations }) => annotations.name);
  return names.flatMap((name) =>
    placedTasks(view, readers, name).flatMap((row) =>
      isVolumeElsewhere(view, row, name) ? row.id : [],
    ),
  );
}
