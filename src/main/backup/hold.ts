/**
 * A restored cluster has the identity and the targets of the original, which may still run. It does not write
 * to those targets until a user says so.
 */
import { failedPrecondition } from '../../shared/rpc/refusals.ts';
import { BackupHold } from '../../shared/wire/gen/backups.ts';
import { Secret } from '../../shared/wire/gen/objects.ts';
import type { Transaction } from '../store/transaction.ts';
import type { View } from '../store/view.ts';
import { allTargets, existingTarget, type Target } from './targets.ts';

const NAME_PREFIX = 'com.skein.backup-hold/';

export const READ_ONLY_CAUSE =
  'this cluster was restored from a backup, and the original may still use the target. ' +
  'If the original is gone, run "skein backup resume"';

const holdsOf = (view: View): Secret[] =>
  view.secrets.byNamePrefix(NAME_PREFIX).filter(({ internal }) => internal);

/** An internal secret with a new name, because `cluster restore` writes it without seeing the restored objects. */
export function holdBackups(tx: Transaction, id: string): void {
  const spec = { annotations: { name: `${NAME_PREFIX}${id}` } };
  tx.secrets.create(Secret.create({ id, internal: true, spec }));
}

export const isHeld = (view: View): boolean => holdsOf(view).length > 0;

export const isReadOnly = (view: View, { target }: Pick<Target, 'target'>): boolean =>
  holdsOf(view).some(({ spec }) => !BackupHold.decode(spec.data).ownTargetIds.includes(target.id));

export const readOnlyTargets = (view: View): string[] =>
  allTargets(view)
    .filter((each) => isReadOnly(view, each))
    .map(({ target }) => target.name)
    .toSorted();

/** For a target that this cluster has initialized, so that it has no backups of the original. */
export function exemptTarget(tx: Transaction, targetId: string): void {
  for (const hold of holdsOf(tx)) {
    const ownTargetIds = [...BackupHold.decode(hold.spec.data).ownTargetIds, targetId];
    tx.secrets.update({
      ...hold,
      spec: { ...hold.spec, data: BackupHold.encode({ ownTargetIds }) },
    });
  }
}

/** Returns the targets that were read-only. */
export function resumeBackups(tx: Transaction): string[] {
  const targets = readOnlyTargets(tx);
  for (const { id } of holdsOf(tx)) tx.secrets.remove(id);
  return targets;
}

/** Every write to a target gets it here. @throws RpcError if it does not exist or is read-only */
export function writableTarget(view: View, name: string): Target {
  const target = existingTarget(view, name);
  if (!isReadOnly(view, target)) return target;
  throw failedPrecondition(`backup target ${target.target.name} is read-only: ${READ_ONLY_CAUSE}`);
}
