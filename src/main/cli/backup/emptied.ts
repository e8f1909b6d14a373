/** A volume that has become empty may be a spool, or may have lost its data. Only the user knows which (BAK58). */
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import { pointIdOf, type RestorePoint } from '../../../shared/model/backups/restore-points.ts';
import { secondText } from '../../../shared/model/time.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { CommandError } from '../command-error.ts';
import { backupTime } from './present.ts';

/**
 * @param points the oldest first
 * @param names the volumes that a point must have
 * @param words the command's arguments
 * @throws CommandError if the chosen backups pass over newer data, because another volume was empty then
 */
export function refuseEmptied(
  chosen: readonly VolumeBackup[],
  points: readonly RestorePoint[],
  names: readonly string[],
  words: readonly string[],
): void {
  const filled = chosen.filter(({ isEmpty }) => !isEmpty);
  const recordIds = new Set(chosen.map(({ recordId }) => recordId));
  const newest = points.findLast(
    ({ backups }) =>
      names.every((name) => backups.some((each) => each.name === name && !each.isIncomplete)) &&
      backups.some(({ recordId, isEmpty }) => !isEmpty && recordIds.has(recordId)),
  );
  if (newest === undefined) return;
  const emptied = filled.filter(({ name }) =>
    newest.backups.some((each) => each.name === name && each.isEmpty),
  );
  const [older] = emptied;
  if (older === undefined) return;
  const command = (id: string): string => skeinCommand('backup', 'restore', ...words, '--id', id);
  throw new CommandError(
    `cannot choose a restore point: the newest, of ${secondText(newest.timeMs)}, has no data in ` +
      `${emptied.map(({ name }) => name).join(', ')}. If that is expected, run "${command(newest.id)}". ` +
      `If the data was lost, take all volumes back to ${backupTime(older)} with "${command(pointIdOf(older))}"`,
  );
}
