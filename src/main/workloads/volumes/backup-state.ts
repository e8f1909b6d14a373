/** What the leader stores about each volume's backups, and whether they are as they should be. */
import { PAUSE_TAG } from '../../../shared/model/backups/backups.ts';
import type { Snapshot } from '../../../shared/restic/repository.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { DrillState, VolumeBackupState } from '../../../shared/wire/gen/backups.ts';
import type {
  PointSummary,
  VolumeFailure,
  VolumeRecord,
  VolumeSnapshot,
} from '../../../shared/wire/gen/volume_records.ts';
import { RecordKind, type Stored } from '../../cluster/store/record-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { settingsOf, stackPolicyOf, volumeRecords } from './stored.ts';
import { inherits } from '../../../shared/model/data/stack-policy.ts';

export const backupStates = new RecordKind('volume-backup', VolumeBackupState, ({ name }) => name);

/** A scheduled backup that has not succeeded this long after its time is overdue. */
const OVERDUE_AFTER_MS = 3_600_000;

export const stateIdOf = (recordId: string): string => `backup-${recordId}`;

export const backupStateOf = (view: View, recordId: string): VolumeBackupState | undefined =>
  backupStates.get(view, stateIdOf(recordId))?.value;

/** The time of the newest backup. Until a recreated volume has its own, that is the one that it was restored from (BAK56). */
export function backedUpAt(
  view: View,
  { id, value }: Stored<VolumeRecord>,
): VolumeBackupState['lastAt'] {
  const { lastAt, lastId = '' } = backupStateOf(view, id) ?? {};
  return lastAt ?? (lastId === '' ? undefined : value.rewinds[0]?.to);
}

/** Notes that a target has a backup under the volume's name, which an earlier volume may have made. */
export function inheritBackup(
  tx: Transaction,
  volume: Stored<VolumeRecord>,
  { id, name }: VolumeSnapshot,
  targetId: string,
): void {
  if (name !== volume.value.name || backupStateOf(tx, volume.id)?.lastAt !== undefined) return;
  changeBackupState(tx, volume, ({ targetIds }) => ({
    lastId: id,
    targetIds: [...new Set([...targetIds, targetId])],
  }));
}

export function changeBackupState(
  tx: Transaction,
  { id: recordId, value: { name } }: Stored<VolumeRecord>,
  change: (state: VolumeBackupState) => Partial<VolumeBackupState>,
): void {
  const stored = backupStateOf(tx, recordId);
  const state = stored ?? VolumeBackupState.create({ recordId, name });
  const changed = { ...state, ...change(state) };
  if (stored === undefined) backupStates.create(tx, stateIdOf(recordId), changed);
  else backupStates.update(tx, stateIdOf(recordId), changed);
}

/** Does nothing for a volume without a backup state. The state outlives the volume, which may be removed during a drill. */
export function changeDrillState(
  tx: Transaction,
  recordId: string,
  change: (state: DrillState) => Partial<DrillState>,
): void {
  const state = backupStateOf(tx, recordId);
  if (state === undefined) return;
  const drill = state.drill ?? DrillState.create();
  backupStates.update(tx, stateIdOf(recordId), { ...state, drill: { ...drill, ...change(drill) } });
}

/** The results of drills that still apply. A restore from one target proves nothing about another. */
export function drillHealthOf(
  view: View,
  { id, value }: Stored<VolumeRecord>,
): Pick<DrillState, 'proof' | 'failure' | 'dueAt'> {
  const backup = settingsOf(view, value)?.backup;
  const { proof, failure, dueAt } = backupStateOf(view, id)?.drill ?? {};
  return {
    proof: proof?.target === backup?.to ? proof : undefined,
    failure: backup?.drill && failure,
    dueAt: backup?.drill?.schedule ? dueAt : undefined,
  };
}

/** The data is restored, but not usable until its `after_restore` command has succeeded. */
export const awaitsAfterRestore = (view: View, { id, value }: Stored<VolumeRecord>): boolean =>
  (backupStateOf(view, id)?.hookOperationId ?? '') !== '' &&
  (settingsOf(view, value)?.backup?.afterRestore.length ?? 0) > 0;

/** The failed runs of the `after_restore` command that the volume waits for. */
export const hookFailureOf = (state: VolumeBackupState): VolumeFailure | undefined =>
  state.hookFailureOperationId === state.hookOperationId ? state.hookFailure : undefined;

export type BackupHealth = {
  /** The name of the target. */
  readonly target: string;
  /** When the newest backup began; undefined before the first. */
  readonly lastSuccessMs: number | undefined;
  /** Of the backup, or else of the cluster's backup or the maintenance after it. Its text is a whole message. */
  readonly failure: VolumeFailure | undefined;
  /** The failed backup is still due, so it is repeated without waiting for the schedule. */
  readonly isRetried: boolean;
  /** The scheduled time that no backup has followed yet, and when that counts as overdue. Both may be in the future. */
  readonly dueMs: number | undefined;
  readonly overdueMs: number | undefined;
};

/** Undefined for a volume whose settings ask for no backups. */
export function backupHealthOf(
  view: View,
  { id, value: record }: Stored<VolumeRecord>,
): BackupHealth | undefined {
  const backup = settingsOf(view, record)?.backup;
  if (backup === undefined) return undefined;
  const state = backupStateOf(view, id) ?? VolumeBackupState.create();
  const dueMs = state.dueAt && backup.schedule !== '' ? millisOf(state.dueAt) : undefined;
  const lastAt = backedUpAt(view, { id, value: record });
  return {
    target: backup.to,
    lastSuccessMs: lastAt && millisOf(lastAt),
    failure:
      state.failure ?? state.clusterFailure ?? state.maintenanceFailure ?? state.retentionFailure,
    isRetried:
      state.failure !== undefined &&
      (dueMs ?? Infinity) <= millisOf(state.failure.at) &&
      record.operation === undefined &&
      !awaitsAfterRestore(view, { id, value: record }),
    dueMs,
    overdueMs: dueMs === undefined ? undefined : dueMs + OVERDUE_AFTER_MS,
  };
}

/** Whether a snapshot is marked as incomplete, or is from an attempt whose success no node has reported (BAK25). */
export const mayLackFiles = (view: View, recordId: string, snapshot: Snapshot): boolean =>
  snapshot.isIncomplete ||
  (backupStateOf(view, recordId)?.unconfirmedPauseIds ?? []).some((id) =>
    snapshot.tags.includes(PAUSE_TAG + id),
  );

/** The backups that restores and drills are reading. */
export const snapshotsInUse = (view: View): readonly VolumeSnapshot[] => [
  ...volumeRecords
    .all(view)
    .flatMap(({ value }) => (value.operation ?? value.unswapped)?.snapshot ?? []),
  ...backupStates.all(view).flatMap(({ value }) => value.drill?.scratch?.snapshots ?? []),
];

export function lastPointOf(view: View, recordId: string): PointSummary | undefined {
  const { lastPoint, lastId } = backupStateOf(view, recordId) ?? {};
  return lastPoint?.backupId === lastId ? lastPoint : undefined;
}

/** Whether an empty backup is suspicious. A stack's backups also reach volumes that have never had a file. */
export function expectsData(view: View, id: string, record: VolumeRecord): boolean {
  const { lastBytes = 0, wasEmpty = false } = backupStateOf(view, id) ?? {};
  return (
    lastBytes > 0 || wasEmpty || !inherits(stackPolicyOf(view, record)?.value, record, 'backup')
  );
}
