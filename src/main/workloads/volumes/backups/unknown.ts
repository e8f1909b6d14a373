/** The backups in a target that have this cluster's name, but that it has no record of starting (BAK78 to BAK80). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { dataTimeOf, pointIdOf } from '../../../../shared/model/backups/restore-points.ts';
import { positionOfBackup } from '../../../../shared/model/data/data-order.ts';
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';
import { decided } from '../../../../shared/model/data/unknown-copies.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import type { Snapshot } from '../../../../shared/restic/repository.ts';
import {
  type UnknownBackup,
  UnknownBackups,
  type VolumeBackup,
} from '../../../../shared/wire/gen/backups.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Write } from '../../../cluster/store/controller.ts';
import { RecordKind, type Stored } from '../../../cluster/store/record-kind.ts';
import type { Store, Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backupStateOf, changeBackupState } from '../backup-state.ts';
import { volumeRecords } from '../stored.ts';
import { isReadOnly, writerTags } from './hold.ts';
import { lacksStart } from './starts.ts';
import { allTargets, targetNamed } from './stored.ts';
import { backupOf } from './tags.ts';

/** A repository. That of the cluster's state has an empty record ID and name. */
export type Place = Pick<VolumeBackup, 'target' | 'recordId' | 'name'>;

export type Writer = { readonly store: Store; readonly clusterId: string };

/** A backup's hooks need the restored tasks to run. */
const START_MS = 10 * 60_000;

export const unknownBackups = new RecordKind('unknown-backups', UnknownBackups, ({ name }) => name);

export const stateIn = (target: string): Place => ({ target, recordId: '', name: '' });

const targetIdOf = (view: View, { target }: Place): string =>
  targetNamed(view, target)?.target.id ?? '';

const idOf = (view: View, place: Place): string =>
  `unknown-${targetIdOf(view, place)}-${place.recordId}`;

/** By snapshot ID, as of the last comparison. It includes those on which a user has decided. */
export const unknownIn = (view: View, place: Place): ReadonlyMap<string, UnknownBackup> =>
  new Map(unknownBackups.get(view, idOf(view, place))?.value.backups.map((one) => [one.id, one]));

/** Call it with all snapshots of a repository, before any is removed or chosen. */
export async function compareWithStarts(
  { store, clusterId }: Writer,
  place: Place,
  snapshots: readonly Snapshot[],
): Promise<void> {
  const find = (view: View): UnknownBackup[] => {
    const found = unknownIn(view, place);
    // A rebuilt cluster is another writer, and its record ends where the restored state does (BAK71).
    const own = writerTags(view, clusterId);
    return snapshots.flatMap((snapshot) => {
      const { id, tags, isIncomplete } = snapshot;
      if (!own.every((tag) => tags.includes(tag)) || !lacksStart(view, tags))
        return found.get(id) ?? [];
      const backup = backupOf(snapshot, { ...place, isIncomplete });
      const point = { pointId: pointIdOf(backup), stack: backup.point?.stack ?? '' };
      const position = positionOfBackup({ ...backup, isUnknown: true });
      const isDecided = found.get(id)?.isDecided ?? false;
      return { id, ...point, dataAt: dataTimeOf(backup), position, isDecided };
    });
  };
  if (store.view((view) => deepEqual(find(view), [...unknownIn(view, place).values()]))) return;
  await store.update((tx) => {
    const id = idOf(tx, place);
    const value = { targetId: targetIdOf(tx, place), name: place.name, backups: find(tx) };
    if (value.backups.length === 0) unknownBackups.remove(tx, id);
    else if (unknownBackups.get(tx, id) === undefined) unknownBackups.create(tx, id, value);
    else unknownBackups.update(tx, id, value);
  });
}

const isOpen = ({ value }: Stored<UnknownBackups>): boolean =>
  value.backups.some(({ isDecided }) => !isDecided);

const openRecords = (view: View): Stored<UnknownBackups>[] =>
  unknownBackups.all(view).filter(isOpen);

/** Not in read-only targets: nothing expires there, and the advice to resume would take them from the cluster that is in use. */
const reportedRecords = (view: View): Stored<UnknownBackups>[] =>
  openRecords(view).filter(({ value }) =>
    allTargets(view).some((each) => each.target.id === value.targetId && !isReadOnly(view, each)),
  );

/** The backups that await a decision, the oldest first. `name` is the volume's, and empty for the cluster's state. */
export const undecidedBackups = (view: View): (UnknownBackup & { readonly name: string })[] =>
  reportedRecords(view)
    .flatMap(({ value: { name, backups } }) => backups.map((each) => ({ ...each, name })))
    .filter(({ isDecided }) => !isDecided)
    .toSorted((a, b) => millisOf(a.dataAt) - millisOf(b.dataAt));

/** From now on they count as another cluster's. */
export function decide(tx: Transaction, records = reportedRecords(tx)): void {
  for (const { id, value } of records) {
    const backups = value.backups.map((each) => ({ ...each, isDecided: true }));
    unknownBackups.update(tx, id, { ...value, backups });
  }
}

function decideOnVolume(tx: Transaction, records: Stored<UnknownBackups>[]): void {
  if (records.length === 0) return;
  decide(tx, records);
  // A running cluster cannot take a saved state, so that alone is no reason to ask again.
  const rest = openRecords(tx);
  if (rest.every(({ value }) => value.name === '')) decide(tx, rest);
}

/** A user has chosen other data for the volume than its unknown backups. */
export function declineBackups(tx: Transaction, name: string): void {
  decideOnVolume(
    tx,
    reportedRecords(tx).filter(({ value }) => value.name === name),
  );
}

/** Until the next backup, a restore would choose one of the data that was just replaced. */
function backUpSoon(tx: Transaction, volume: Stored<VolumeRecord>, replacedMs: number): void {
  const dueAt = backupStateOf(tx, volume.id)?.dueAt;
  if (dueAt === undefined) return;
  const soonMs = Math.min(millisOf(dueAt), replacedMs + START_MS);
  changeBackupState(tx, volume, () => ({ dueAt: timestampOf(soonMs) }));
}

/** Call it in the transaction that commits a revert or a failover to an unknown copy. */
export function afterTakingCopy(tx: Transaction, recordId: string, nowMs: number): void {
  const volume = volumeRecords.get(tx, recordId);
  if (volume === undefined) return;
  declineBackups(tx, volume.value.name);
  backUpSoon(tx, volume, nowMs);
}

/** Decides on a volume's unknown backups and copies once the restore of such a backup has committed, which adds a rewind with that backup's time. */
export function afterTaking(view: View, recordId: string): Write | undefined {
  const volume = volumeRecords.get(view, recordId);
  const rewind = volume?.value.rewinds.at(-1);
  if (volume === undefined || rewind === undefined) return undefined;
  const { name } = volume.value;
  // The backup of an anonymous volume is restored into its successor.
  const taken = openRecords(view).filter(
    ({ value }) =>
      (value.name === name || (ANONYMOUS.test(name) && ANONYMOUS.test(value.name))) &&
      value.backups.some(
        (each) => !each.isDecided && millisOf(each.dataAt) === millisOf(rewind.to),
      ),
  );
  if (taken.length === 0) return undefined;
  return (tx) => {
    decideOnVolume(tx, taken);
    const { value } = volumeRecords.get(tx, recordId) ?? volume;
    volumeRecords.update(tx, recordId, { ...value, setAside: decided(value.setAside) });
    backUpSoon(tx, volume, millisOf(rewind.at));
  };
}
