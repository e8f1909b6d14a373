/**
 * A restored cluster has the identity and the targets of the original, which may still run. It does not write
 * to those targets until a user says so.
 */
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import { BackupHold } from '../../../../shared/wire/gen/backups.ts';
import { SecretKind } from '../../../cluster/store/secret-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { allTargets, existingTarget, type Target } from './stored.ts';

const NAME_PREFIX = 'com.skein.backup-hold/';
const holds = new SecretKind(NAME_PREFIX, BackupHold);

export const READ_ONLY_CAUSE =
  'this cluster was restored from a backup, and the original may still use the target. ' +
  'If the original is gone, run "skein backup resume"';

/** An internal secret with a new name, because `cluster restore` writes it without seeing the restored objects. */
export const holdBackups = (tx: Transaction, id: string): void =>
  tx.secrets.create(holds.secretOf(id, BackupHold.create(), id));

export const isHeld = (view: View): boolean => holds.all(view).length > 0;

export const isReadOnly = (view: View, { target }: Pick<Target, 'target'>): boolean =>
  holds.all(view).some(({ ownTargetIds }) => !ownTargetIds.includes(target.id));

export const readOnlyTargets = (view: View): string[] =>
  allTargets(view)
    .filter((each) => isReadOnly(view, each))
    .map(({ target }) => target.name)
    .toSorted();

/** For a target that this cluster has initialized, so that it has no backups of the original. */
export function exemptTarget(tx: Transaction, targetId: string): void {
  for (const { id, ownTargetIds } of holds.entries(tx)) {
    holds.write(tx, id, { ownTargetIds: [...ownTargetIds, targetId] }, id);
  }
}

/** Returns the targets that were read-only. */
export function resumeBackups(tx: Transaction): string[] {
  const targets = readOnlyTargets(tx);
  for (const { id } of holds.entries(tx)) tx.secrets.remove(id);
  return targets;
}

/** Every write to a target gets it here. @throws RpcError if it does not exist or is read-only */
export function writableTarget(view: View, name: string): Target {
  const target = existingTarget(view, name);
  if (!isReadOnly(view, target)) return target;
  throw failedPrecondition(`backup target ${target.target.name} is read-only: ${READ_ONLY_CAUSE}`);
}
