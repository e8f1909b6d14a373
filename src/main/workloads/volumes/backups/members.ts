/** Which volumes belong to one application, and so to one restore point (BAK30). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import {
  VolumeBackupSettings,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { View } from '../../../cluster/store/view.ts';
import { serviceMounts } from '../mounts.ts';
import { mountersOf } from '../operations.ts';
import { settingsOf, stackOfVolume, volumeRecords } from '../stored.ts';
import { type Member, shareTask } from './core/groups.ts';

type Volume = { readonly id: string; readonly record: VolumeRecord };

/** The volume, and the used ones that stacks and tasks connect it with. Without backup settings, `to` is empty. */
export function applicationOf(view: View, volume: Volume): readonly (Member & Volume)[] {
  const all = volumeRecords
    .all(view)
    .filter(({ id, value }) => id === volume.id || value.state !== VolumeRecordState.NEW)
    .map(({ id, value: record }) => ({ id, record, stack: stackOfVolume(view, record) }));
  const found = new Set(all.filter(({ id }) => id === volume.id));
  for (const one of found) {
    for (const other of all)
      if ((one.stack !== '' && one.stack === other.stack) || shareTask(one, other))
        found.add(other);
  }
  return Array.from(found, ({ id, record }) => ({
    id,
    record,
    backup: settingsOf(view, record)?.backup ?? VolumeBackupSettings.create(),
  }));
}

/** Those that are backed up with the volume. Volumes that no service mounts any more are kept apart from the others. */
export function pointMembersOf(view: View, volume: Volume): readonly (Member & Volume)[] {
  const mounts = serviceMounts(view);
  const isMounted = ({ id, record }: Volume): boolean =>
    mountersOf(view, { id, value: record }, mounts.get(record.name) ?? []).length > 0;
  return applicationOf(view, volume).filter((each) => isMounted(each) === isMounted(volume));
}

export function backupCommand(view: View, { id, value: record }: Stored<VolumeRecord>): string {
  const others = pointMembersOf(view, { id, record }).filter(
    (each) => each.id !== id && each.backup.to !== '',
  );
  return skeinCommand('backup', 'create', record.name, ...others.map((each) => each.record.name));
}
