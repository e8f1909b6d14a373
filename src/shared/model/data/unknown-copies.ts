/** Standby copies that the cluster has no record of starting, because its state has gone back in time (VMOV55). */
import {
  type CopyHistory,
  type CopyStamp,
  type SetAsideData,
  SetAsideDataReason,
  StartedCopies,
  type VolumeRecord,
} from '../../wire/gen/volume_records.ts';
import { datedSetAside, newestFirst } from './data-order.ts';

const { UNKNOWN_COPY, LAST_COPY } = SetAsideDataReason;

export const startedOn = (history: CopyHistory | undefined, nodeId: string): StartedCopies =>
  history?.standbys.find((each) => each.nodeId === nodeId) ?? StartedCopies.create({ nodeId });

/** A copy without a stamp was made with an older version, and nothing speaks against it. */
export function isKnownCopy(
  history: CopyHistory | undefined,
  stamp: CopyStamp | undefined,
): boolean {
  if (stamp === undefined) return true;
  const { settled, runIds } = startedOn(history, stamp.nodeId);
  return stamp.number <= settled || runIds.includes(stamp.runId);
}

/** The newest first. */
export const unknownCopiesOf = ({
  setAside,
}: Pick<VolumeRecord, 'setAside'>): readonly SetAsideData[] =>
  setAside
    .filter(({ reason }) => reason === UNKNOWN_COPY)
    .toSorted((a, b) => newestFirst(datedSetAside(a), datedSetAside(b)));

export const takesUnknownCopy = (record: VolumeRecord): boolean =>
  unknownCopiesOf(record).some(({ directory }) => directory === record.operation?.sourceDirectory);

/** Once a user has decided, unknown copies stay set aside like other displaced data. */
export const decided = (setAside: readonly SetAsideData[]): readonly SetAsideData[] =>
  setAside.map((data) => (data.reason === UNKNOWN_COPY ? { ...data, reason: LAST_COPY } : data));
