/** Derives the run of a drill from a service, without its ways to live data (DRL2). */
import { claimantOfSlot, dataKindOf, isVolume } from '../../../../shared/model/data/data.ts';
import { mountsOf, SOCKET_LABEL } from '../../../../shared/model/tasks/docker-socket.ts';
import {
  HOST_ACCESS_CONSTRAINT,
  HOST_LABEL_PREFIX,
  isHostLabel,
} from '../../../../shared/model/tasks/host-access.ts';
import { EXEC_LABEL } from '../../../../shared/model/tasks/task-access.ts';
import { GUARD_OPTION } from '../../../../shared/model/data/volume-guard.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { directoryVolumeName } from '../../../../shared/model/data/volumes.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import type { DrillScratch } from '../../../../shared/wire/gen/backups.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { CreateRunRequest } from '../../../../shared/wire/gen/runs.ts';
import { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { Mount } from '../../../../shared/wire/gen/types.ts';
import { drillDirectory } from '../../../workloads/volumes/moves/jobs.ts';
import { runSpecOf } from '../runs/spec.ts';

/** When memory runs out, the kernel kills the drill before any service. */
const FIRST_OOM_VICTIM = 1000;

/** These are usually configuration files. A writable bind mount has live data, on which a check could pass. */
export const keptBindsOf = ({ spec }: Service): readonly Mount[] =>
  mountsOf(spec.task).filter(
    (mount) => mount.readonly && !isVolume(mount) && dataKindOf(mount) === 'directory',
  );

function scratchMounts(service: Service, slot: number, scratch: DrillScratch): readonly Mount[] {
  const binds = keptBindsOf(service);
  return mountsOf(service.spec.task).flatMap((mount) => {
    const { type, source, target, readonly, volumeOptions } = mount;
    // Only a tmpfs has no source.
    if (!isVolume(mount)) return source === '' || binds.includes(mount) ? mount : [];
    const { name } = volumeNameOf(source, claimantOfSlot(service, slot));
    if (!scratch.snapshots.some((each) => each.name === name))
      return Mount.create({ type, target });
    return Mount.create({
      type,
      target,
      readonly,
      source: directoryVolumeName(name, drillDirectory(scratch)),
      volumeOptions: {
        nocopy: true,
        subpath: volumeOptions?.subpath ?? '',
        // The cluster does not track such a volume, and the engine cannot create it again once it is deleted.
        driverConfig: { options: { [GUARD_OPTION]: 'true' } },
      },
    });
  });
}

export function drillSpecOf(service: Service, slot: number, scratch: DrillScratch): ServiceSpec {
  const run = runSpecOf(service, CreateRunRequest.create({ detach: true }), {
    kind: 'drill',
    id: scratch.id,
    mounts: scratchMounts(service, slot, scratch),
    constraints: [HOST_ACCESS_CONSTRAINT, `node.id==${scratch.place.nodeId}`],
  });
  const container = containerOf(run);
  const { [SOCKET_LABEL]: _, ...labels } = run.annotations.labels;
  // The owners of the files depend on the user namespace.
  const harmless = Object.entries(container.labels).filter(
    ([key]) => !isHostLabel(key) || key === `${HOST_LABEL_PREFIX}userns`,
  );
  const { resources } = service.spec.task;
  // Some databases find their files by the host name, and many resolve it.
  const own = containerOf(service.spec).hostname;
  const named = volumeNameOf(own, claimantOfSlot(service, slot));
  const hostname =
    own === '' || named.scope === 'node' || named.scope === 'task' ? 'drill' : named.name;
  return ServiceSpec.create({
    ...run,
    annotations: { ...run.annotations, labels: { ...labels, [EXEC_LABEL]: 'false' } },
    task: {
      ...run.task,
      networks: [],
      resources: resources && {
        ...resources,
        reservations: { memoryBytes: resources.reservations?.memoryBytes ?? 0 },
      },
      runtime: {
        case: 'container',
        value: {
          ...container,
          labels: { ...Object.fromEntries(harmless), [`${HOST_LABEL_PREFIX}network`]: 'none' },
          hostname,
          hosts: [`127.0.0.1 ${hostname}`, ...container.hosts],
          oomScoreAdj: FIRST_OOM_VICTIM,
          stopSignal: 'SIGKILL',
        },
      },
    },
  });
}
