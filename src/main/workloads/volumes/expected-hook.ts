/** Data that is restored while no service mounts it waits for the `after_restore` of the next deploy (BAK60). */
import { isRun } from '../../../shared/model/services/runs.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { awaitsAfterRestore, backupStateOf, changeBackupState } from './backup-state.ts';
import { serviceMounts } from './mounts.ts';
import type { Volume } from './moves/groups.ts';
import { mountersOf } from './operations.ts';
import { settingsOf, volumeRecords } from './stored.ts';

/** A one-off command does not count: a user may look at the data before the deploy. */
export function isMounted(view: View, volume: Volume): boolean {
  const mounts = (serviceMounts(view).get(volume.value.name) ?? []).filter(
    ({ service }) => !isRun(service.spec.annotations),
  );
  return mountersOf(view, volume, mounts).length > 0;
}

/** Notes whether `after_restore` must follow the restore that has just begun. */
export function expectHook(tx: Transaction, volume: Volume): void {
  const { operation, outcome } = volume.value;
  const state = backupStateOf(tx, volume.id);
  const hasHook = (settingsOf(tx, volume.value)?.backup?.afterRestore.length ?? 0) > 0;
  const isExpected = hasHook || !isMounted(tx, volume);
  if (!isExpected && state === undefined) return;
  // The data of an earlier restore must still be loaded if this one fails.
  const stillWaits = outcome?.error === '' && outcome.operationId === state?.hookOperationId;
  if (isExpected && !hasHook && stillWaits) return;
  const hookOperationId = isExpected ? (operation?.id ?? '') : '';
  changeBackupState(tx, volume, () => ({ hookOperationId, hookError: '' }));
}

/** Ends the wait if a service uses the data without a command. One that is added later would overwrite its writes. */
export function stopExpectingHook(tx: Transaction, volume: Volume): void {
  if (!backupStateOf(tx, volume.id)?.hookOperationId || awaitsAfterRestore(tx, volume)) return;
  const { operation, rewinds } = volume.value;
  const hasFailed = operation === undefined && rewinds.length === 0;
  if (hasFailed || isMounted(tx, volume))
    changeBackupState(tx, volume, () => ({
      hookOperationId: '',
      hookError: '',
      hookFailure: undefined,
    }));
}

/** Call it before settings change or a service is removed, after which such a use can no longer be seen. */
export function stopExpectingHooks(tx: Transaction): void {
  for (const volume of volumeRecords.all(tx)) stopExpectingHook(tx, volume);
}
