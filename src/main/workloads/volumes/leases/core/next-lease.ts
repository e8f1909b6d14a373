/** The leader's rules for the stored lease of one volume (LEASE4, LEASE5). */
import { deepEqual } from '../../../../../shared/kit/deep-equal.ts';
import { durationMs } from '../../../../../shared/model/time.ts';
import { VolumeLease } from '../../../../../shared/wire/gen/volume_records.ts';
import type { Ledger } from './ledger.ts';

export type LeaseTerms = Pick<VolumeLease, 'homeId' | 'epoch' | 'after' | 'standbys'>;

export type LeaseFacts = {
  readonly recordId: string;
  readonly lease: VolumeLease | undefined;
  readonly ledger: Ledger;
  readonly newId: () => string;
};

/** Other terms make a new lease, which counts only once the home enforces it. */
export function whileHomeIsUp(
  { recordId, lease, ledger, newId }: LeaseFacts,
  terms: LeaseTerms,
): VolumeLease {
  if (lease === undefined || !deepEqual(lease, { ...lease, ...terms }))
    return VolumeLease.create({ ...terms, id: newId() });
  const report = ledger.homeReport(recordId, lease);
  const armed = report?.isOpen !== true && (lease.armed || report?.enforcedId === lease.id);
  return { ...lease, armed, takeoverId: '', operationId: '' };
}

/**
 * The terms stay those that the home knows. A takeover makes the standbys stop granting, and so stops a home that
 * is only cut off from the managers. It is therefore withdrawn if no failover can follow.
 */
export function whileHomeIsLost(
  { recordId, lease, ledger, newId }: LeaseFacts,
  canFailOver: boolean,
): VolumeLease | undefined {
  if (lease === undefined) return undefined;
  const armed = lease.armed && ledger.homeReport(recordId, lease)?.isOpen !== true;
  if (!armed || !canFailOver) return { ...lease, armed, takeoverId: '' };
  const isDue = lease.takeoverId === '' && ledger.unrenewedMs(recordId) >= durationMs(lease.after);
  return isDue ? { ...lease, takeoverId: newId() } : lease;
}
