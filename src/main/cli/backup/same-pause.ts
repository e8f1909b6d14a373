/** Finds the backups of some volumes that are from one restore point, or from one pause of an older version (BAK20). */
import { shortBackupId } from '../../../shared/model/backups/backups.ts';
import { dataTimeOf, pointIdOf } from '../../../shared/model/backups/restore-points.ts';
import { durationOf, durationText, millisOf } from '../../../shared/model/time.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import { CommandError } from '../command-error.ts';
import { backupTime } from './present.ts';

/** Older versions stored the volumes of a pause one after the other, without saying that they belong together. */
const UNTAGGED_APART_MS = 10 * 60_000;

/** A volume and its backups, the oldest first. */
export type History = {
  readonly name: string;
  /** Empty for a volume that was removed. */
  readonly recordId: string;
  readonly backups: readonly VolumeBackup[];
};

/** An ID names a backup or its restore point. */
export const isNamedBy = (backup: VolumeBackup, id: string): boolean =>
  [backup.id, pointIdOf(backup)].includes(shortBackupId(id));

const timeOf = ({ createdAt }: VolumeBackup): number => millisOf(createdAt);

/** A volume that has always been empty keeps one backup, which fits every pause. */
export const hasData = ({ backups }: History): boolean => backups.some(({ isEmpty }) => !isEmpty);

const nearest = (to: VolumeBackup, among: readonly VolumeBackup[]): VolumeBackup | undefined =>
  among
    .filter(({ pauseId, node, target }) => !pauseId && node === to.node && target === to.target)
    .map((backup) => ({ backup, apartMs: Math.abs(timeOf(backup) - timeOf(to)) }))
    .filter(({ apartMs }) => apartMs <= UNTAGGED_APART_MS)
    .toSorted((a, b) => a.apartMs - b.apartMs)[0]?.backup;

function partnerOf(anchor: VolumeBackup, own: History, other: History): VolumeBackup | undefined {
  if (other === own) return anchor;
  const found =
    anchor.pauseId === ''
      ? nearest(anchor, other.backups)
      : other.backups.findLast(({ pauseId }) => pauseId === anchor.pauseId);
  const isMutual = found && (found.pauseId !== '' || nearest(found, own.backups) === anchor);
  if (isMutual) return found;
  return hasData(other) ? undefined : other.backups.at(-1);
}

function setOf(anchor: VolumeBackup, own: History, all: readonly History[]) {
  const set = all.flatMap((each) => partnerOf(anchor, own, each) ?? []);
  return set.length === all.length ? set : undefined;
}

/** What is restored unless an ID says otherwise: preferably the volume's own backups, and none that is empty or incomplete. */
export function defaultsOf({ recordId, backups: all }: History): readonly VolumeBackup[] {
  const backups = all.filter(({ isOfOtherCluster }) => !isOfOtherCluster);
  const filled = backups.filter(({ isEmpty }) => !isEmpty);
  const own = filled.filter((each) => each.recordId === recordId);
  const complete = (list: typeof own) => list.filter(({ isIncomplete }) => !isIncomplete);
  return [complete(own), own, complete(filled), filled].find(({ length }) => length > 0) ?? backups;
}

export type PauseChoice = {
  /** In the order of the volumes. */
  readonly backups: readonly VolumeBackup[];
  readonly notes: readonly string[];
};

export class NoCommonPauseError extends CommandError {}

const SEPARATELY = 'add --separately to restore backups of different times';

function choiceById(all: readonly History[], id: string, refuse: (cause: string) => Error) {
  for (const own of all) {
    const anchor = own.backups.find((each) => isNamedBy(each, id));
    if (anchor === undefined) continue;
    const set = setOf(anchor, own, all);
    if (set !== undefined) return set;
    const lacking = all.filter((each) => partnerOf(anchor, own, each) === undefined);
    throw refuse(
      `no backup of ${lacking.map(({ name }) => name).join(', ')} is from the same pause as backup ` +
        `${anchor.id}. Choose another ID, or ${SEPARATELY}`,
    );
  }
  throw refuse(`none of them has a backup ${id}; see "skein backup ls ${all[0]?.name ?? ''}"`);
}

function howToRestore(volumes: readonly History[], backup: VolumeBackup | undefined): string {
  const own = volumes.find(({ backups }) => backups.some((each) => each === backup));
  if (own === undefined || backup === undefined) return 'see "skein backup ls"';
  return setOf(backup, own, volumes) === undefined
    ? `restore only ${own.name}, with --separately --id ${backup.id}`
    : `add --id ${backup.id}`;
}

/**
 * The backups of the newest pause that captured all the volumes, or of the pause of one backup.
 * @throws CommandError if there is none
 */
export function choosePause(volumes: readonly History[], id: string | undefined): PauseChoice {
  const names = volumes.map(({ name }) => name).join(', ');
  const refuse = (cause: string, Kind = CommandError): Error =>
    new Kind(`cannot restore volumes ${names} together: ${cause}`);
  const assumed = (backups: readonly VolumeBackup[]): readonly string[] =>
    backups.some(({ pauseId, isEmpty }) => pauseId === '' && !isEmpty)
      ? [
          `Note: an older version made these backups of ${names}. They are matched by their times, ` +
            'and may be from different pauses.',
        ]
      : [];
  if (id !== undefined) {
    const backups = choiceById(volumes, id, refuse);
    const emptied = backups.flatMap(({ name, isEmpty }, at) =>
      isEmpty && volumes[at] !== undefined && hasData(volumes[at])
        ? `Note: volume ${name} was empty in that backup.`
        : [],
    );
    return { backups, notes: [...emptied, ...assumed(backups)] };
  }
  const all = volumes.map((each) => ({ ...each, backups: defaultsOf(each) }));
  const own = all.find(hasData) ?? all[0];
  const sets = own?.backups.map((anchor) => setOf(anchor, own, all)) ?? [];
  const backups = sets.findLast((set) => set !== undefined);
  const [first] = backups ?? [];
  if (backups === undefined || first === undefined)
    throw refuse(
      `they have no backups from one pause. To use the newest of each, ${SEPARATELY}`,
      NoCommonPauseError,
    );
  const ahead = all.filter((each, at) => hasData(each) && each.backups.at(-1) !== backups[at]);
  if (ahead.length > 0 && ahead.length === all.filter(hasData).length) {
    throw refuse(
      `each has a newer backup than their last common pause, of ${backupTime(first)}. ` +
        `To use that pause, name the volumes and add --id ${first.id}; or ${SEPARATELY}`,
    );
  }
  const skipped = ahead.map(
    ({ name, backups: newer }) =>
      `Note: volume ${name} has a newer backup, which is not used because the others have none, or only empty ones, ` +
      `from its pause. To use it, ${howToRestore(volumes, newer.at(-1))}`,
  );
  return { backups, notes: [...skipped, ...assumed(backups)] };
}

const offsetMs = (backup: VolumeBackup, from: VolumeBackup): number =>
  millisOf(dataTimeOf(backup)) - millisOf(dataTimeOf(from));

/** The backups of the task's pause that is nearest to another task's backup. */
function nearestSet(anchor: VolumeBackup, task: readonly History[]) {
  const usable = task.map((each) => {
    const complete = each.backups.filter(({ isIncomplete }) => !isIncomplete);
    const inTarget = complete.filter(({ target }) => target === anchor.target);
    return { ...each, backups: inTarget.length > 0 ? inTarget : complete };
  });
  const own = usable.find(hasData) ?? usable[0];
  return own?.backups
    .toSorted((a, b) => Math.abs(offsetMs(a, anchor)) - Math.abs(offsetMs(b, anchor)))
    .map((backup) => setOf(backup, own, usable))
    .find((set) => set !== undefined);
}

function nearestNote(backup: VolumeBackup, anchor: VolumeBackup): string {
  const ms = offsetMs(backup, anchor);
  const apart = durationText(durationOf(Math.ceil(Math.abs(ms) / 1000) * 1000));
  return (
    `Note: volume ${backup.name} was not backed up together with ${anchor.name}. Its nearest backup, ` +
    `${backup.id}, is ${apart} ${ms < 0 ? 'older' : 'newer'}${backup.isEmpty ? ' and empty' : ''}.`
  );
}

/**
 * The pause of one backup, and the nearest pause of each task that was backed up apart from it (BAK59).
 * @param fillsGaps also replaces a part that the backup's restore point should have had
 * @throws CommandError if a task has no such pause
 */
export function chooseAround(
  tasks: readonly (readonly History[])[],
  id: string,
  fillsGaps: boolean,
): PauseChoice {
  const all = tasks.flat();
  const anchor = all.flatMap(({ backups }) => backups).find((each) => isNamedBy(each, id));
  if (anchor === undefined) return choosePause(all, id);
  const isInPoint = ({ name, backups }: History): boolean =>
    backups.some((each) => pointIdOf(each) === pointIdOf(anchor)) ||
    (!fillsGaps && anchor.point?.parts.some((part) => part.name === name) === true);
  const inPoint = tasks.filter((task) => task.some(isInPoint)).flat();
  const pause = choosePause(inPoint, id);
  const notes = [...pause.notes];
  const backups = tasks.flatMap((task) => {
    if (task.some(isInPoint))
      return task.flatMap((each) => pause.backups[inPoint.indexOf(each)] ?? []);
    const set = nearestSet(anchor, task);
    if (set === undefined) {
      const names = task.map(({ name }) => name).join(', ');
      throw new CommandError(
        `cannot restore ${names} with backup ${anchor.id}: there are no complete backups from one pause; see "skein backup ls"`,
      );
    }
    notes.push(...set.map((each) => nearestNote(each, anchor)));
    return set;
  });
  return { backups, notes };
}
