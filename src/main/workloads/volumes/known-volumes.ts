/** What the advice to restore a volume needs from the store (BAK55). */
import type { KnownVolume } from '../../../shared/model/data/restore-advice.ts';
import type { View } from '../../cluster/store/view.ts';
import { backedUpAt } from './backup-state.ts';
import { serviceMounts } from './mounts.ts';
import { mountersOf } from './operations.ts';
import { settingsOf, volumeRecords } from './stored.ts';

export function knownVolumes(view: View): readonly KnownVolume[] {
  const mounts = serviceMounts(view);
  return volumeRecords.all(view).map((stored) => {
    const { id, value: record } = stored;
    return {
      id,
      name: record.name,
      hostname:
        view.nodes.get(record.home?.nodeId ?? '')?.description?.hostname ??
        record.home?.hostname ??
        '',
      record,
      usedBy: mountersOf(view, stored, mounts.get(record.name) ?? []),
      settings: settingsOf(view, record),
      backupAt: backedUpAt(view, stored),
    };
  });
}
