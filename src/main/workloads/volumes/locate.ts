/** Where the data of a task is, whatever its kind. */
import {
  type Claimant,
  claimantOfSlot,
  type DataUse,
  dataUses,
  type ReportedData,
  UNREPORTED,
} from '../../../shared/model/data/data.ts';
import type { Reports } from '../../../shared/model/services/databases.ts';
import { isSticky } from '../../../shared/model/data/volumes.ts';
import { VolumeMode, type VolumePlace } from '../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../cluster/store/view.ts';
import { bindingsOf } from './bindings.ts';
import { allBindsOf, tiesOf } from './node-data/binds.ts';
import { bindRecords, mountsRecordOf, writtenTargetsOf } from './node-data/stored.ts';
import { placeOf, policyModeOf } from './stored.ts';
import { changedCopiesOf, reachableCopiesOf, staysWith } from './node-data/file-copies.ts';
import { keptVersionsOf } from '../../../shared/model/data/mount-labels.ts';

/** What nodes have found in the containers of the task's service. */
export function reportedDataOf(view: View, task: Claimant): ReportedData {
  const record = mountsRecordOf(view, task.serviceId);
  const { runtime } = task.spec;
  const isSameImage = runtime?.case === 'container' && runtime.value.image === record?.image;
  const portable = bindRecords
    .find(view, task.serviceAnnotations.name)
    .flatMap(({ value }) => (value.isPortable ? value.path : []));
  return {
    imageVolumes: [
      ...new Set([
        ...(isSameImage ? record.imageVolumes : []),
        ...(record?.writtenImageVolumes ?? []),
      ]),
    ],
    portablePaths: [...(record?.portablePaths ?? []), ...portable],
    changedFiles: keptVersionsOf(task.spec)
      .filter((file) => changedCopiesOf(view, file).length > 0)
      .map(({ secretId }) => secretId),
  };
}

export const reportsOf =
  (view: View): Reports =>
  ({ annotations }) => {
    const service = view.services.byName(annotations.name);
    if (service === undefined) return UNREPORTED;
    const imageVolumes = writtenTargetsOf(view, service);
    return { ...reportedDataOf(view, claimantOfSlot(service, 1)), imageVolumes };
  };

/** `dataUses`, with what the nodes have reported. */
export const knownDataUses = (view: View, task: Claimant): readonly DataUse[] =>
  dataUses(task, reportedDataOf(view, task));

/** The mode that a file or `volume update` has set for a named volume. */
export const policyOf = (view: View, { kind, key, mount }: DataUse): VolumeMode | undefined =>
  kind === 'volume' ? policyModeOf(view, key, mount?.source ?? key) : undefined;

export type DataLocation = {
  /** The recorded node. Anonymous volumes have none: they are where the slot's last task ran. */
  readonly home: VolumePlace | undefined;
  /** Whether the task waits for that node instead of starting elsewhere without the data. */
  readonly stays: boolean;
  /** Whether Skein moves the data when the task has to leave its node. */
  readonly canMove: boolean;
};

/** Reads the task's records once for all its mounts. The result is valid until the view changes. */
export function locatorOf(view: View, task: Claimant): (use: DataUse) => DataLocation {
  const bindings = bindingsOf(view, task);
  const ties = tiesOf(view, task);
  const binds = allBindsOf(view, task);
  return (use) => {
    switch (use.kind) {
      case 'volume': {
        const { home, mode } = bindings.find(({ name }) => name === use.key)?.record?.value ?? {};
        return { home, stays: isSticky(mode), canMove: mode === VolumeMode.FOLLOW };
      }
      case 'directory': {
        const tie = ties.find(({ source }) => source === use.key);
        const own = binds.find(({ path }) => path === use.key)?.own?.value;
        return { home: tie?.home ?? own?.home, stays: tie !== undefined, canMove: false };
      }
      case 'file': {
        const spec = view.services.get(task.serviceId)?.spec;
        if (spec === undefined || use.file === undefined) break;
        const node = view.nodes.get(reachableCopiesOf(view, spec, use.file).at(-1)?.nodeId ?? '');
        if (node === undefined) break;
        return { home: placeOf(node), stays: staysWith(view, spec, use.file), canMove: false };
      }
      case 'anonymous':
      case 'remote':
        break;
    }
    return { home: undefined, stays: false, canMove: false };
  };
}
