/** Chooses the backups that `skein backup restore` restores. */
import { POLL_MS } from '../../../shared/client/changes.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { incompleteBackupText } from '../../../shared/model/backups/backups.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { BackupSelector, VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { CommandError, ExitCode } from '../command-error.ts';
import { isUnavailable } from '../../../shared/model/data/volume-status.ts';
import { backupAge, backupTime, backupTitle } from './present.ts';
import { unknownBackupError } from './unknown.ts';
import { defaultsOf, isNamedBy } from './same-pause.ts';
import { dataTimeOf } from '../../../shared/model/backups/restore-points.ts';
import { isJob } from '../../../shared/model/checks/service-checks.ts';
import { isStopped } from '../../../shared/model/stopped.ts';
import { shareTask, tiedGroups } from '../../../shared/model/data/volume-siblings.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import { volumeTitle } from '../../../shared/model/data/volume-titles.ts';
import {
  orderOf,
  positionOfBackup,
  positionOfCopy,
} from '../../../shared/model/data/data-order.ts';
import { copiesNotOlderThan } from '../../../shared/model/data/volume-moves.ts';

export type Choice = {
  readonly id: string | undefined;
  readonly target: string;
  /** The user accepts volumes of one task whose data is from different times. */
  readonly separately: boolean;
  readonly note: (line: string) => void;
};

/** Repeats the user's choice of a target in a printed command. */
export const targetWords = (target: string): string[] =>
  target === '' ? [] : ['--target', target];

export type PlannedRestore = {
  readonly backup: VolumeBackup;
  /** The volume whose data is replaced; undefined if one is created. */
  readonly volume: NamedVolume | undefined;
  readonly name: string;
};

const candidateOf = (backup: VolumeBackup) => ({
  id: backup.id,
  timeMs: millisOf(dataTimeOf(backup)),
});

/** @throws CommandError if there is none, or if a target that may have a newer one cannot be read */
export async function chooseBackup(
  cluster: Cluster,
  selector: BackupSelector,
  { id, note }: { readonly id: string | undefined; readonly note: (line: string) => void },
): Promise<VolumeBackup> {
  const { name } = selector;
  const { backups, errors, warnings } = await cluster.backups.ListBackups(selector);
  for (const warning of warnings) note(`Warning: ${warning}`);
  const named = backups.find((each) => id !== undefined && isNamedBy(each, id));
  if (named !== undefined) return named;
  const newest =
    id === undefined && errors.length === 0
      ? defaultsOf({ ...selector, backups }).at(-1)
      : undefined;
  const unknown = id === undefined ? backups.findLast(({ isUnknown }) => isUnknown) : undefined;
  if (unknown !== undefined)
    throw unknownBackupError(`volume ${name}`, candidateOf(unknown), newest && candidateOf(newest));
  const last = backups.findLast(({ isIncomplete }) => !isIncomplete);
  if (newest && last?.isOfOtherCluster && backups.indexOf(last) > backups.indexOf(newest))
    note(
      `Note: backup ${last.id} of volume ${name} has a later date, but another cluster made it. To use it, add --id ${last.id}`,
    );
  if (newest !== undefined) return newest;
  if (id === undefined && errors.length === 0 && backups.length > 0)
    throw new CommandError(
      `cannot restore volume ${name}: it has only backups of another cluster; choose one with --id from "skein backup ls ${name}"`,
    );
  const other =
    id === undefined && backups.length > 0 ? '; choose another target with --target' : '';
  const cause =
    errors[0] ??
    (id === undefined
      ? `it has no backups. If its data is gone, start it empty with "skein volume reset ${name}". A sent directory then gets its files again`
      : `it has no backup ${id}; see "skein backup ls ${name}"`);
  throw new CommandError(`cannot restore volume ${name}: ${cause}${other}`);
}

const SETTLE_MS = 180_000;

/** A restored or new leader needs a while to tell the nodes that are down from those that have yet to connect. */
export async function nodesSettled(
  { control, clock }: Cluster,
  note: (text: string) => void,
): Promise<void> {
  const { READY, DOWN } = NodeStatusState;
  const endMs = clock.nowMs() + SETTLE_MS;
  for (let polls = 0; ; polls += 1) {
    const names = (await control.ListNodes({})).nodes
      .filter(({ status }) => status.state !== READY && status.state !== DOWN)
      .map(({ id, description }) => description?.hostname ?? id)
      .join(', ');
    if (names === '') return;
    if (polls === 0) note(`Waiting until these nodes are ready or down: ${names}`);
    if (clock.nowMs() > endMs) {
      const text = `cannot find the lost volumes: these nodes are neither ready nor down: ${names}`;
      throw new CommandError(text, ExitCode.TIMEOUT);
    }
    await clock.sleep(POLL_MS);
  }
}

export function plannedTitle({ backup, volume, name }: PlannedRestore): string {
  if (volume !== undefined) return volumeTitle(volume);
  return name === backup.name ? backupTitle(backup) : name;
}

/** Empty unless the volume is unavailable, and a failover may lose less than the restore. */
function copyHint({ backup, volume, name }: PlannedRestore, nodes: readonly Node[]): string {
  if (volume?.record === undefined || !isUnavailable(volume)) return '';
  const position = positionOfBackup(backup);
  const newest = copiesNotOlderThan(volume.record, position).find(({ place }) =>
    nodes.some(({ id }) => id === place?.nodeId),
  );
  if (newest === undefined) return '';
  const isNewer = orderOf(positionOfCopy(newest), position) === 'newer';
  const copy = isNewer ? 'a newer standby copy' : 'a standby copy that may be newer';
  return ` It has ${copy}, which "skein volume failover ${name}" would use.`;
}

/** What the user confirms. */
export function consequenceOf(
  restore: PlannedRestore,
  nodes: readonly Node[],
  nowMs: number,
): string {
  const { backup, volume, name } = restore;
  const when = `${backupTime(backup)} (${backupAge(backup, nowMs)})`;
  const isOfAnother = backup.recordId !== volume?.id;
  const other =
    backup.name === name
      ? "a removed volume of that name, or of another cluster's"
      : 'the anonymous volume that its service had then';
  const origin = isOfAnother ? `, which is of ${other}` : '';
  const hint = copyHint(restore, nodes);
  return `Volume ${plannedTitle(restore)} will go back to backup ${backup.id} of ${when}${origin}.${hint}`;
}

/** A target that refuses deletions still lists the snapshot of a failed backup. Early versions did not mark it. */
export const incompleteWarnings = (planned: readonly PlannedRestore[]): string[] =>
  planned
    .filter(
      ({ backup, volume }) =>
        backup.isIncomplete ||
        volume?.backupError.includes(incompleteBackupText(backup.id)) === true,
    )
    .map(
      ({ backup, name }) =>
        `Warning: backup ${backup.id} of volume ${name} lacks files that could not be read, or was interrupted; choose another with --id`,
    );

/** What `after_restore` writes to a volume that is not restored, such as a database beside its dump, replaces data for which no copy is kept. */
export function hookWarnings(
  planned: readonly PlannedRestore[],
  all: readonly NamedVolume[],
): string[] {
  return planned.flatMap(({ volume }) => {
    if (!volume?.settings?.backup?.afterRestore.length) return [];
    const others = all
      .filter(({ usedBy }) => usedBy.some((service) => volume.usedBy.includes(service)))
      .filter(({ id }) => planned.every((each) => each.volume?.id !== id))
      .map(({ name }) => name);
    if (others.length === 0) return [];
    return (
      `Warning: the after_restore command of volume ${volume.name} will run. What it changes in ` +
      `${others.join(', ')} is not set aside, and "skein volume revert" does not undo it`
    );
  });
}

const nameOf = ({ spec }: Service): string => spec.annotations.name;

/** Only a restore of several tasks' volumes stops the whole stack (BAK41). Otherwise its services run during `after_restore`. */
export function halfLoadedWarnings(
  planned: readonly PlannedRestore[],
  services: readonly Service[],
): string[] {
  const volumes = planned.flatMap(({ volume }) => volume ?? []);
  return [...Map.groupBy(services, stackOf)].flatMap(([stack, members]) => {
    const own = volumes.filter(({ usedBy }) =>
      members.some((each) => usedBy.includes(nameOf(each))),
    );
    const hooked = own.find(({ settings }) => settings?.backup?.afterRestore.length);
    const records = own.flatMap(({ record }) => record ?? []);
    if (!stack || hooked === undefined || tiedGroups(records, shareTask).length > 1) return [];
    const running = members
      .filter(({ spec }) => !isStopped(spec) && !isJob(spec))
      .map(nameOf)
      .filter((name) => own.every(({ usedBy }) => !usedBy.includes(name)));
    if (running.length === 0) return [];
    return (
      `Warning: these services keep running during the after_restore command of volume ${hooked.name}, and may see or change ` +
      `half-loaded data: ${running.join(', ')}. Stop those that use the data first, with "skein service stop"`
    );
  });
}
