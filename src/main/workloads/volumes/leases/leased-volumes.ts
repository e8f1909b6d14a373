/** What the stored records say about a node's leases. */
import { leaseOf } from '../../../../shared/model/data/volume-failover.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { SyncLeasesRequest } from '../../../../shared/wire/gen/volume_leases.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isSameMachine } from '../machines.ts';
import { writersOn } from '../moves/groups.ts';
import { isVolumeLost } from '../moves/wishes.ts';
import { volumeRecords } from '../stored.ts';
import type { LeasedVolume } from './core/ledger.ts';

/** A node sets its old data aside only after the last writer has stopped. */
const mayWriteOldData = (
  view: View,
  nodeId: string,
  { name, home, setAside }: VolumeRecord,
): boolean =>
  !isSameMachine(view, nodeId, home?.nodeId ?? '') &&
  (setAside.some(({ pending, place }) => pending && place?.nodeId === nodeId) ||
    writersOn(view, nodeId, name).some(({ desiredState }) => desiredState >= TaskState.SHUTDOWN));

export function leasedVolumes(
  view: View,
  nodeId: string,
  { held, watched }: SyncLeasesRequest,
): readonly LeasedVolume[] {
  const known = new Set([...held, ...watched].map(({ recordId }) => recordId));
  return volumeRecords
    .all(view)
    .filter(({ id, value }) => value.lease !== undefined || known.has(id))
    .map(({ id, value }) => ({
      recordId: id,
      name: value.name,
      lease: leaseOf(value),
      isHomeLost: isVolumeLost(view, value),
      isUndecided: value.unconfirmed !== undefined,
      isSuperseded: known.has(id) && mayWriteOldData(view, nodeId, value),
    }));
}
