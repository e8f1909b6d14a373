/**
 * What the leader adds to a tracked mount when it sends a task to its node, so that the task cannot
 * start on anything but its record's data. The stored task never has these settings.
 */
import { CAUSE_WORDS } from '../tasks/task-cause.ts';
import { shellQuote } from '../../kit/shell-quote.ts';
import { LABELS } from '../labels/table.ts';

/**
 * A driver option that no driver knows. An engine ignores options for a volume that exists, and
 * fails instead of creating an empty one.
 */
export const GUARD_OPTION = 'skein-volume-is-missing';

/** Volume labels of the mount: the record's id and epoch, for the marker on Skein's workers. */
export const RECORD_LABEL = LABELS.volumeRecord.key;
export const EPOCH_LABEL = LABELS.volumeEpoch.key;

/** A label of the task: the leader lets it start only after its predecessors have stopped (VOL3). */
export const GATED_LABEL = LABELS.gated.key;

/** A label of a task that writes to data: it is a migration, which may run beside the last release's tasks (DOC156). */
export const MIGRATION_LABEL = LABELS.migration.key;

/** A label of the task: the targets of the mounts on whose data no task has started yet, one in a line (FOR1). */
export const FIRST_USE_LABEL = LABELS.firstUse.key;

/** The error of a task that was rejected because its volume is gone or holds other data. */
export const missingVolumeText = (name: string, hostname: string): string =>
  `volume ${name}${CAUSE_WORDS.volumeMissing}${hostname}, so the task was not started. Restore the data ` +
  `there and run "skein volume adopt ${name} ${hostname}", or start with an empty volume: ` +
  `skein volume reset ${name}`;

/** The same for a volume whose pool cannot be used. Its record becomes MISSING, so that it can fail over. */
export const unusablePoolText = (name: string, hostname: string, cause: string): string =>
  `volume ${name}${CAUSE_WORDS.volumeMissing}${hostname}${CAUSE_WORDS.poolFault}, so the task was not started: ${cause}. ` +
  `Repair the pool, or use a copy: skein volume failover ${name}`;

/** The same for a recorded directory. */
export const missingDirectoryText = (path: string, hostname: string): string =>
  `directory ${path}${CAUSE_WORDS.volumeMissing}${hostname}, so the task was not started. Restore the data ` +
  `there, or start with an empty directory by running on that node: mkdir -p ${shellQuote(path)}`;
