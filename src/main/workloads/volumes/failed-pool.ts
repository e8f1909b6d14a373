/** Tells a volume in a pool that cannot be used from one that was deleted (POOL13). */
import { isPoolFault, missingVolumeOf } from '../../../shared/model/tasks/task-cause.ts';
import { type VolumeRecord, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../cluster/store/view.ts';

/** The records of both are MISSING. The last task that was rejected for the volume has the cause. */
export const isInFailedPool = (view: View, { name, state, home }: VolumeRecord): boolean =>
  state === VolumeRecordState.MISSING &&
  isPoolFault(
    view.tasks
      .byNode(home?.nodeId ?? '')
      .filter(({ err }) => missingVolumeOf(err) === name)
      .toSorted((a, b) => a.createdAtMs - b.createdAtMs)
      .at(-1)?.err ?? '',
  );
