/** Which services and tasks mount a named volume. */
import { volumeNameOf } from '../../../shared/model/data/volume-names.ts';
import { localVolumesOf } from '../../../shared/model/data/volumes.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { type Mount, TaskState } from '../../../shared/wire/gen/types.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { keptMountsOf, volumeMountsOf, keptSlotsOf } from './node-data/kept-volumes.ts';
import { fileMountsOf } from './node-data/file-volumes.ts';
import { claimantOfSlot } from '../../../shared/model/data/data.ts';
import { concurrencyOf } from '../../../shared/model/data/data-sharing.ts';
import { isLiveReplica } from '../../../shared/model/states.ts';

export type ServiceMount = {
  readonly service: Service;
  readonly mount: Mount;
  /** Expanded, unless it depends on the node or the task. */
  readonly name: string;
  /** Whether every node or task has a volume of its own because of the name. */
  readonly isNamedPerNode: boolean;
};

/** The slots in use, or the first slot while the service has no tasks. */
function slotsOf(view: View, { id }: Service): readonly number[] {
  const tasks = view.tasks
    .byService(id)
    .filter(({ desiredState }) => desiredState !== TaskState.REMOVE);
  return tasks.length === 0 ? [1] : [...new Set(tasks.map(({ slot }) => slot))];
}

export function mountsOf(view: View, service: Service): readonly ServiceMount[] {
  const owner = { serviceId: service.id, serviceAnnotations: service.spec.annotations };
  const named = localVolumesOf(service.spec.task).flatMap((mount): ServiceMount[] => {
    const { name, scope } = volumeNameOf(mount.source, { ...owner, slot: 1 });
    if (scope === 'service') return [{ service, mount, name, isNamedPerNode: false }];
    if (scope !== 'slot') return [{ service, mount, name: mount.source, isNamedPerNode: true }];
    return slotsOf(view, service).map((slot) => {
      const expanded = volumeNameOf(mount.source, { ...owner, slot }).name;
      return { service, mount, name: expanded, isNamedPerNode: false };
    });
  });
  const kept = keptSlotsOf(view, service)
    .filter(
      (slot) => concurrencyOf(service.spec) === 0 || view.tasks.bySlot(service.id, slot).length > 0,
    )
    .flatMap((slot) => keptMountsOf(view, claimantOfSlot(service, slot)))
    .concat(fileMountsOf(view, claimantOfSlot(service, 1)))
    .map((mount) => ({ service, mount, name: mount.source, isNamedPerNode: false }));
  return [...named, ...kept];
}

/** Every mount of a local named volume in the current service specs, by volume name. */
export const serviceMounts = (view: View): ReadonlyMap<string, readonly ServiceMount[]> =>
  Map.groupBy(
    [...view.services.all()].flatMap((service) => mountsOf(view, service)),
    ({ name }) => name,
  );

/** The task's mounts of this volume. */
export function taskMounts(view: View, task: TaskRow, name: string): readonly Mount[] {
  const { spec, serviceAnnotations } = task.shared();
  const owner = { serviceId: task.serviceId, serviceAnnotations, slot: task.slot };
  return volumeMountsOf(view, { ...owner, spec }).filter(
    ({ source }) => volumeNameOf(source, owner).name === name,
  );
}

/** The wanted tasks of the named services that have a node and mount this volume. */
export function placedTasks(view: View, services: readonly string[], name: string): TaskRow[] {
  return [...new Set(services)]
    .flatMap((service) => {
      const id = view.services.byName(service)?.id;
      return id === undefined ? [] : view.tasks.byService(id);
    })
    .filter(
      (task) =>
        task.nodeId !== '' && isLiveReplica(task) && taskMounts(view, task, name).length > 0,
    );
}
