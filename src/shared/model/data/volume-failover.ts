/** The times and texts of automatic failover. */
import {
  type AutomaticFailover,
  type StartCheck,
  StartCheckState,
  type VolumeLease,
  type VolumeRecord,
} from '../../wire/gen/volume_records.ts';
import { millisOf } from '../time.ts';
import { hostTimeText } from '../host-time.ts';

/** What a volume's home asks a standby to renew. */
export type LeaseRequest = { readonly recordId: string; readonly epoch: number };

/** The rest of `after` allows for clocks that run at different rates, and for the time that a renewal takes to reach the kernel. */
export const leaseMsOf = (afterMs: number): number => 0.9 * afterMs - 2000;

export const renewalMsOf = (afterMs: number): number => Math.min(10_000, afterMs / 10);

/** A round that waits for both the leader and a standby must fit into the shortest lease twice. */
export const LEASE_CALL_MS = 4000;

/** How long an automatic failover is listed as a problem, unless a user confirms it. */
const FAILED_OVER_MS = 86_400_000;

/** The record's lease, unless it was made for other data. */
export const leaseOf = ({
  lease,
  home,
  epoch,
  unconfirmed,
}: VolumeRecord): VolumeLease | undefined =>
  lease?.epoch === epoch && lease.homeId === home?.nodeId && unconfirmed === undefined
    ? lease
    : undefined;

/** Whether the volume would fail over if its node were lost now, or is about to. */
export const isFailoverReady = (record: VolumeRecord): boolean =>
  leaseOf(record)?.armed === true && record.failoverObstacle === undefined;

/** How long a standby may take to pull its images before that counts as a failure. */
const PULL_PATIENCE_MS = 10 * 60_000;

/** The checks of the standbys that are not known to be able to start the volume's tasks. */
export const openChecksOf = ({ startChecks, standbys }: VolumeRecord): readonly StartCheck[] =>
  startChecks.filter(
    ({ state, place }) =>
      state !== StartCheckState.PASSED &&
      standbys.some((each) => each.place?.nodeId === place?.nodeId),
  );

/** Completes "node NAME ...". */
export const checkCause = ({ state, error }: StartCheck): string =>
  state === StartCheckState.FAILED ? error : 'is still pulling the images of the tasks';

export const checkText = (check: StartCheck): string =>
  `node ${check.place?.hostname ?? ''} ${checkCause(check)}`;

/** Those of them that have failed, or have been pulling for too long. */
export const failedChecksOf = (record: VolumeRecord, nowMs: number): readonly StartCheck[] =>
  openChecksOf(record).filter((check) => isFailing(check, nowMs));

/** @param forMs how long a failure must have lasted */
export const isFailing = (
  { state, since }: StartCheck,
  nowMs: number,
  forMs = -Infinity,
): boolean =>
  state !== StartCheckState.PASSED &&
  nowMs - millisOf(since) >= (state === StartCheckState.FAILED ? forMs : PULL_PATIENCE_MS);

export const recentFailoverOf = (
  { failedOver }: VolumeRecord,
  nowMs: number,
): AutomaticFailover | undefined =>
  nowMs - millisOf(failedOver?.at) < FAILED_OVER_MS ? failedOver : undefined;

export const failedOverText = ({ from, to, dataAt, backupAt }: AutomaticFailover): string =>
  `failed over from node ${from?.hostname ?? ''} to node ${to?.hostname ?? ''}, with the copy of ` +
  `${hostTimeText(dataAt)}. Later writes are ${backupAt === undefined ? 'only ' : ''}in the old node's data, which is set aside when that node is up`;
