/** A cluster that went back in time cannot tell which of two backups has the data that the user wants (BAK78). */
import { secondText } from '../../../shared/model/time.ts';
import { CommandError } from '../command-error.ts';

type Candidate = { readonly id: string; readonly timeMs: number };

const textOf = ({ id, timeMs }: Candidate): string => `${id} of ${secondText(timeMs)}`;

/** @param own what the restore would otherwise choose */
export function unknownBackupError(
  title: string,
  unknown: Candidate,
  own: Candidate | undefined,
): CommandError {
  const choice =
    own === undefined
      ? `To restore it, add --id ${unknown.id}`
      : `It may have newer data than the cluster's own newest, ${textOf(own)}. Add --id ${unknown.id} or --id ${own.id}`;
  return new CommandError(
    `cannot restore ${title}: this cluster has no record of starting backup ${textOf(unknown)}, as happens when a manager returns to a snapshot. ` +
      choice,
  );
}
