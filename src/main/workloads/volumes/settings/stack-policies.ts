/** Changes the policies that stacks set for all their volumes (VAPI40). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import {
  inherits,
  policySubject,
  stackPolicyName,
  withInherited,
} from '../../../../shared/model/data/stack-policy.ts';
import { isFileVolume } from '../../../../shared/model/data/file-volumes.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { VolumeMode, VolumeSettings } from '../../../../shared/wire/gen/volume_records.ts';
import type {
  SetVolumeModeRequest,
  SetVolumeSettingsRequest,
} from '../../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import {
  isVolumeOfPreview,
  ownSettingsOf,
  settingsOf,
  stackOfVolume,
  stackPolicyOf,
  updatePolicy,
  volumeNamed,
  volumePolicies,
  volumeRecords,
} from '../stored.ts';
import { PREVIEWS } from '../../previews/stored.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';

export function planStackPolicy(
  view: View,
  { name, settings, coverage }: SetVolumeSettingsRequest,
) {
  const stored = volumePolicies.find(view, name)[0]?.value;
  const previous = stored?.settings ?? VolumeSettings.create();
  const next = settings ?? VolumeSettings.create();
  return { previous, next, changed: !deepEqual([previous, stored?.coverage], [next, coverage]) };
}

export const PREVIEWS_ARE_EXPENDABLE = 'a preview has no backups or standby copies';

/** The settings would have no effect (PRV20, BIND43). */
export function refuseIneffective(view: View, { name, settings }: SetVolumeSettingsRequest): void {
  if (isFileVolume(name) && settings?.copies?.count)
    throw failedPrecondition(
      `cannot update volume ${name}: a single file gets no standby copies; keep it in a mounted directory`,
    );
  if ((settings?.backup ?? settings?.copies) === undefined) return;
  const isOfPreview =
    PREVIEWS.all(view).some(({ value }) => stackPolicyName(value.stack) === name) ||
    isVolumeOfPreview(view, volumeNamed(view, name));
  if (isOfPreview)
    throw failedPrecondition(`cannot update ${policySubject(name)}: ${PREVIEWS_ARE_EXPENDABLE}`);
}

export function dropPolicy(tx: Transaction, name: string): void {
  for (const { id } of volumePolicies.find(tx, name)) volumePolicies.remove(tx, id);
}

export function setStackPolicy(
  tx: Transaction,
  { name, settings, coverage }: SetVolumeSettingsRequest,
  newId: () => string,
): void {
  if (coverage === undefined) dropPolicy(tx, name);
  else updatePolicy(tx, name, { settings, coverage }, newId);
}

/** Whether the request changes the backups of the stack, or of one of its volumes. */
export function changesBackups(view: View, request: SetVolumeSettingsRequest): boolean {
  const stored = volumePolicies.find(view, request.name)[0]?.value;
  if (!deepEqual(stored?.settings?.backup, request.coverage && request.settings?.backup))
    return true;
  return volumeRecords.all(view).some(({ value }) => {
    if (stackPolicyName(stackOfVolume(view, value)) !== request.name) return false;
    const own = ownSettingsOf(view, value);
    return !deepEqual(
      withInherited(stored, value, own)?.backup,
      withInherited(request, value, own)?.backup,
    );
  });
}

/** Whether the request changes the backups of one volume. */
export function changesOwnBackups(
  view: View,
  { name, settings, drops }: SetVolumeSettingsRequest,
): boolean {
  const volume = volumeNamed(view, name);
  const next = drops
    ? withInherited(stackPolicyOf(view, volume)?.value, volume, undefined)
    : settings;
  return !deepEqual(next?.backup, settingsOf(view, volume)?.backup);
}

/** Whether the mode takes a volume out of its stack's backups. */
export function endsInheritedBackups(view: View, { name, mode }: SetVolumeModeRequest): boolean {
  if (mode === VolumeMode.UNSET || isSticky(mode)) return false;
  return volumeRecords.all(view).some(({ value }) => {
    if (value.name !== name && value.source !== name) return false;
    const policy = stackPolicyOf(view, value)?.value;
    return policy?.settings?.backup !== undefined && inherits(policy, value, 'backup');
  });
}

/** Lets the parts that were just set for a volume win over those of its stack. */
export function stopInheriting(tx: Transaction, { name, parts }: SetVolumeSettingsRequest): void {
  const volume = volumeNamed(tx, name);
  const policy = stackPolicyOf(tx, volume);
  if (policy?.value.coverage === undefined) return;
  const { coverage } = policy.value;
  const extended = (names: readonly string[], part: 'backup' | 'copies'): readonly string[] =>
    parts.includes(part) && inherits(policy.value, volume, part)
      ? [...names, name].toSorted()
      : names;
  const ownBackup = extended(coverage.ownBackup, 'backup');
  const ownCopies = extended(coverage.ownCopies, 'copies');
  volumePolicies.update(tx, policy.id, {
    ...policy.value,
    coverage: { ...coverage, ownBackup, ownCopies },
  });
}

/** The policy outlasts `stack rm`, as the volumes do, and is removed with the last of them. */
export function dropUnusedStackPolicy(tx: Transaction, stack: string): void {
  const isUsed =
    volumeRecords.all(tx).some(({ value }) => value.stack === stack) ||
    [...tx.services.all()].some((service) => stackOf(service) === stack);
  if (!isUsed) dropPolicy(tx, stackPolicyName(stack));
}
