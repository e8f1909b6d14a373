/** How a record changes when its operation ends or commits. These functions only compute. */
import { timestampOf } from '../../../../shared/model/time.ts';
import {
  copiesNotOlderThan,
  isWithinNode,
  MOVE_ATTEMPTS,
  newestCopyOf,
  poolDirection,
} from '../../../../shared/model/data/volume-moves.ts';
import { FORMER_SUFFIX } from '../../../../shared/model/data/volumes.ts';
import { decided, takesUnknownCopy } from '../../../../shared/model/data/unknown-copies.ts';
import {
  datedCopy,
  positionOfCopy,
  positionOfSource,
} from '../../../../shared/model/data/data-order.ts';
import type { Timestamp } from '../../../../shared/wire/gen/well-known.ts';
import { rewindsAfter } from '../../../../shared/model/backups/volume-rewinds.ts';
import {
  DataPosition,
  SetAsideData,
  SetAsideDataReason,
  type VolumeOperation,
  VolumeOperationCause,
  VolumeOperationKind,
  VolumeOperationStep,
  VolumeOutcome,
  type VolumePlace,
  type VolumeRecord,
  VolumeRecordState,
  type VolumeStandby,
} from '../../../../shared/wire/gen/volume_records.ts';
import { rehomed } from '../stored.ts';

export type Directory = { readonly place: VolumePlace | undefined; readonly directory: string };

/** The next version of a record, and the directories that it no longer needs. */
export type Transition = {
  readonly record: VolumeRecord;
  readonly discards?: readonly Directory[];
};

/** A record that has an operation. */
export type Operated = VolumeRecord & { readonly operation: VolumeOperation };

export const isOperated = (record: VolumeRecord): record is Operated =>
  record.operation !== undefined;

const { MOVE, FAILOVER, RESTORE } = VolumeOperationKind;

const REASONS = {
  [MOVE]: SetAsideDataReason.MOVED,
  [FAILOVER]: SetAsideDataReason.FAILOVER,
  [RESTORE]: SetAsideDataReason.RESTORE,
} as const;

const reasonOf = ({ kind, isRevert }: VolumeOperation): SetAsideDataReason =>
  isRevert ? SetAsideDataReason.REVERT : REASONS[kind];

/** Short, because users see it in the names of engine volumes. */
export const directoryOf = (id: string): string => id.slice(0, 12);

export const partIdOf = ({ id, part }: VolumeOperation): string =>
  part === 0 ? id : `${id}-part${part}`;

/** On the target, for the data that its volume had before the swap. */
export const replacedDirectoryOf = ({ id }: VolumeOperation): string => `${directoryOf(id)}-old`;

/** Whether a failover swaps in the copy itself, on the node that has it. */
export const isInPlace = ({ kind, source, target }: VolumeOperation): boolean =>
  kind === FAILOVER && source?.nodeId === target?.nodeId;

const outcomeOf = ({ id, kind, cause, isRevert }: VolumeOperation, nowMs: number): VolumeOutcome =>
  VolumeOutcome.create({ operationId: id, kind, cause, isRevert, at: timestampOf(nowMs) });

/** Data that may be the only one of its state, and so is never deleted automatically. */
const kept = (
  { target, directory, bytes, epoch }: VolumeOperation,
  reason: SetAsideDataReason,
  nowMs: number,
): SetAsideData =>
  SetAsideData.create({ place: target, directory, bytes, epoch, reason, at: timestampOf(nowMs) });

/** The outcome of a move whose task cannot start, and whose volume stays on the new node all the same. */
export const stranded = (undone: VolumeOutcome, why: string, nowMs: number): VolumeOutcome => ({
  ...undone,
  // As for a user's move, since the leader does not try again.
  cause: VolumeOperationCause.USER,
  at: timestampOf(nowMs),
  error: `${undone.error}. The volume cannot go back: ${why}`,
  failedNodeIds: [],
  unfitNodeIds: [],
  gaveUp: false,
});

/** Ends the operation without its effect. It does not count as a failed attempt. */
export function calledOff(record: Operated, error: string, nowMs: number): Transition {
  const { operation, unswapped } = record;
  const outcome =
    operation.undoes === undefined
      ? { ...outcomeOf(operation, nowMs), error }
      : stranded(operation.undoes, error, nowMs);
  const next = { ...record, operation: unswapped, unswapped: undefined, outcome };
  if (operation.step === VolumeOperationStep.SWAPPING) {
    const staged = kept(operation, SetAsideDataReason.NAMESAKE, nowMs);
    return { record: { ...next, setAside: [...record.setAside, staged] } };
  }
  const { target: place, directory } = operation;
  return { record: next, discards: isInPlace(operation) ? [] : [{ place, directory }] };
}

/** The outcome with its error. An automatic move counts as one more failed attempt. */
export function afterFailure(
  outcome: VolumeOutcome,
  error: string,
  failedNodeIds: readonly string[],
): VolumeOutcome {
  if (outcome.cause === VolumeOperationCause.USER) return { ...outcome, error };
  const gaveUp = failedNodeIds.length >= MOVE_ATTEMPTS;
  return {
    ...outcome,
    error: gaveUp ? `${failedNodeIds.length} moves failed, the last because ${error}` : error,
    failedNodeIds,
    gaveUp,
  };
}

export function failed(record: Operated, error: string, nowMs: number): Transition {
  const { operation } = record;
  const ended = calledOff(record, error, nowMs);
  if (operation.cause === VolumeOperationCause.USER) return ended;
  const failedNodeIds = [...(record.outcome?.failedNodeIds ?? []), operation.target?.nodeId ?? ''];
  const attempt = {
    ...outcomeOf(operation, nowMs),
    unfitNodeIds: record.outcome?.unfitNodeIds ?? [],
  };
  const outcome = afterFailure(attempt, error, failedNodeIds);
  return { ...ended, record: { ...ended.record, outcome } };
}

/** The standby without its complete copy. */
export const emptied = (standby: VolumeStandby): VolumeStandby => ({
  ...standby,
  directory: '',
  capturedAt: undefined,
  position: undefined,
});

/** Takes the copies from their standbys, which would overwrite or delete them. */
function withCopiesKept(record: VolumeRecord, copies: readonly VolumeStandby[]): VolumeRecord {
  const setAside = copies.map((copy) => {
    const { place, directory, bytes } = copy;
    const reason = SetAsideDataReason.LAST_COPY;
    return SetAsideData.create({
      place,
      directory,
      bytes,
      reason,
      epoch: record.epoch,
      ...datedCopy(copy),
    });
  });
  const standbys = record.standbys.map((each) => (copies.includes(each) ? emptied(each) : each));
  return { ...record, standbys, setAside: [...record.setAside, ...setAside] };
}

/** Before other data replaces a lost volume: the next copy would overwrite all that is left of it. */
export function withLastCopyKept(record: VolumeRecord): VolumeRecord {
  const newest = newestCopyOf(record);
  if (newest === undefined) return record;
  const others = copiesNotOlderThan(record, positionOfCopy(newest));
  return withCopiesKept(record, [...new Set([newest, ...others])]);
}

/** Before a failover commits: keeps the copies that may have writes which its source lacks (VMOV121). */
export function withUnusedCopiesKept(record: Operated): VolumeRecord {
  const copies = copiesNotOlderThan(record, positionOfSource(record));
  return withCopiesKept(
    record,
    copies.filter((copy) => copy !== sourceStandbyOf(record)),
  );
}

/** The standby whose copy a failover uses; undefined for data that was set aside. */
export const sourceStandbyOf = ({ standbys, operation }: Operated): VolumeStandby | undefined =>
  standbys.find(
    ({ place, directory }) =>
      place?.nodeId === operation.source?.nodeId && directory === operation.sourceDirectory,
  );

/** Forgets the copy that a failover was to use, so that the next failover takes another. */
export function withoutSource(record: Operated): Operated {
  const { source, sourceDirectory } = record.operation;
  const isSource = ({ place, directory }: Directory): boolean =>
    place?.nodeId === source?.nodeId && directory === sourceDirectory;
  return {
    ...record,
    standbys: record.standbys.map((each) => (isSource(each) ? emptied(each) : each)),
    setAside: record.setAside.filter((each) => !isSource(each)),
  };
}

export type Commit = {
  /** Whether the former home is still in the cluster, and is not the target's own engine. */
  readonly leavesData: boolean;
  /** Whether the data is from before an awaited job that could have changed it. */
  readonly undoesMigration?: boolean;
  readonly bytes: number;
  /** Of the volume's newest backup. */
  readonly backupAt: Timestamp | undefined;
  readonly nowMs: number;
  readonly hostNowMs: number;
};

/** The one write that changes the home and raises the epoch (VMOV4). */
export function committed(
  record: Operated,
  { leavesData, undoesMigration, bytes, backupAt, nowMs, hostNowMs }: Commit,
): Transition {
  const { operation, unswapped, home } = record;
  const { target, directory, kind, isRevert, otherNames, stepAt } = operation;
  const replacesData = kind === RESTORE || isRevert;
  const joint =
    otherNames.length === 0 ? undefined : { otherNames, isRevert, at: timestampOf(nowMs) };
  const isUsed = (each: Directory): boolean =>
    each.place?.nodeId === target?.nodeId && each.directory === directory;
  const former = SetAsideData.create({
    place: home,
    directory: directoryOf(operation.id) + FORMER_SUFFIX,
    reason: reasonOf(operation),
    // A failover to a move's source states this time, and the leader's clock can be ahead of all hosts.
    at: timestampOf(kind === MOVE ? hostNowMs : nowMs),
    // A move's source has not changed since its tasks stopped, which is when the final pass began.
    position:
      kind === MOVE
        ? DataPosition.create({ epoch: record.epoch, earliest: stepAt, latest: stepAt })
        : undefined,
    bytes: kind === MOVE ? bytes : 0,
    pending: true,
    replacedBy: kind === FAILOVER && !isRevert ? operation.dataAt : undefined,
    epoch: record.epoch,
  });
  const setAside = takesUnknownCopy(record) ? decided(record.setAside) : record.setAside;
  const epoch = record.epoch + 1;
  const step = { step: VolumeOperationStep.SWAPPING, stepAt: timestampOf(nowMs), error: '' };
  return {
    record: {
      ...rehomed(record, target, nowMs),
      epoch,
      state: VolumeRecordState.BOUND,
      operation: { ...operation, ...step, epoch, bytes },
      unswapped: undefined,
      unconfirmed: undefined,
      jointRestore: replacesData ? joint : record.jointRestore,
      rewinds: rewindsAfter(record, nowMs, undoesMigration),
      failedOver:
        operation.takeoverId === ''
          ? record.failedOver
          : {
              from: home,
              to: target,
              dataAt: operation.dataAt,
              at: step.stepAt,
              backupAt,
              position: positionOfSource(record),
            },
      standbys: record.standbys
        .map((each) => (isUsed(each) ? emptied(each) : each))
        // Their copies have the data that was replaced, so the next ones are due at once.
        .map((each) => (replacesData ? { ...each, triedAt: undefined } : each)),
      setAside: [
        ...setAside.filter((each) => !isUsed(each)),
        ...(leavesData ? [former] : []),
        ...(unswapped === undefined ? [] : [kept(unswapped, reasonOf(operation), nowMs)]),
      ],
    },
  };
}

export type Swap = {
  /** The size of the data that the swap has set aside; undefined if there was none. */
  readonly replacedBytes: number | undefined;
  /** Whether the target had the volume's own data. */
  readonly wasHome: boolean;
  readonly nowMs: number;
};

export function finished(record: Operated, { replacedBytes, wasHome, nowMs }: Swap): Transition {
  const { operation } = record;
  const replaced = SetAsideData.create({
    place: operation.target,
    directory: replacedDirectoryOf(operation),
    reason: wasHome ? reasonOf(operation) : SetAsideDataReason.NAMESAKE,
    at: timestampOf(nowMs),
    bytes: replacedBytes ?? 0,
    epoch: wasHome ? record.epoch - 1 : 0,
  });
  const setAside = [...record.setAside, ...(replacedBytes === undefined ? [] : [replaced])];
  const { undoes, services, from, fromStorage: storage, target } = operation;
  const done = outcomeOf(operation, nowMs);
  const where = isWithinNode(operation)
    ? poolDirection(operation)
    : `to node ${target?.hostname ?? ''}`;
  const back = `The volume went back ${where}`;
  const outcome = undoes ? { ...undoes, at: done.at, error: `${undoes.error}. ${back}` } : done;
  const { failedNodeIds = [], unfitNodeIds = [] } = record.outcome ?? {};
  const trial =
    services.length === 0 ? undefined : { from, storage, services, failedNodeIds, unfitNodeIds };
  return { record: { ...record, operation: undefined, outcome, setAside, trial } };
}

/** The directories of the standbys, complete or not. */
export const standbyDirectories = (standbys: VolumeRecord['standbys']): readonly Directory[] =>
  standbys.flatMap(({ place, directory, spareDirectory }) => [
    { place, directory },
    { place, directory: spareDirectory },
  ]);
