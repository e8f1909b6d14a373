/** The other volumes of a volume's task, whose backups a restore needs too (BAK20). */
import { skeinCommand } from '../../../shared/client/diagnosis.ts';
import type { View } from '../../store/view.ts';
import { groupOf, type Volume } from '../moves/groups.ts';
import { settingsOf } from '../stored.ts';
import type { Member } from './core/groups.ts';

/** Only those with backup settings. */
export const siblingsOf = (
  view: View,
  volume: Volume,
): readonly (Member & { readonly id: string })[] =>
  groupOf(view, volume).flatMap(({ id, value: record }) => {
    const backup = settingsOf(view, record)?.backup;
    return backup === undefined || id === volume.id ? [] : { id, record, backup };
  });

export const backupCommand = (view: View, volume: Volume): string =>
  skeinCommand(
    'backup',
    'create',
    volume.value.name,
    ...siblingsOf(view, volume).map(({ record }) => record.name),
  );
