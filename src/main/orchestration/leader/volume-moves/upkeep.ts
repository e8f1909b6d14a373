/** Data that operations leave behind: setting it aside, and deleting only what may be deleted (VMOV10). */
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { MOVED_KEEP_MS } from '../../../../shared/model/data/volume-moves.ts';
import { positionOfSetAside } from '../../../../shared/model/data/data-order.ts';
import { isDrained } from '../../../../shared/model/states.ts';
import { VolumeJobStatusState } from '../../../../shared/wire/gen/volume_jobs.ts';
import {
  type SetAsideData,
  SetAsideDataReason,
  StartCheckState,
  type VolumeDiscard,
  VolumeOperationCause,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { Volume } from '../../../workloads/volumes/moves/groups.ts';
import { discardJobId, isTaken, setAsideJobId } from '../../../workloads/volumes/moves/jobs.ts';
import { isHomeDrained, isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { writeTransition } from '../../../workloads/volumes/moves/write.ts';
import { volumeDiscards, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { type Action, type Context, NOTHING } from './context.ts';

const { DONE, FAILED } = VolumeJobStatusState;

/**
 * Backoff for a failed job. It starts short, because a volume cannot return to a node until its old
 * data is set aside.
 */
const RETRY = { firstMs: 5000, maxMs: 5 * 60_000 } as const;

function tend(context: Context, volume: Volume, data: SetAsideData): Action {
  const { view, env, reports, log } = context;
  const { id, value: record } = volume;
  const nodeId = data.place?.nodeId ?? '';
  const replace = (next: SetAsideData | undefined, isDeleted = false): Action => ({
    write: (tx) => {
      const setAside = record.setAside.flatMap((each) => (each === data ? (next ?? []) : each));
      writeTransition(
        tx,
        id,
        { record: { ...record, setAside }, discards: isDeleted ? [data] : [] },
        env.newId,
      );
    },
  });
  if (view.nodes.get(nodeId) === undefined) return replace(undefined);
  if (!data.pending) {
    // While the volume is lost, the source of its last move may be all there is.
    const mayExpire =
      data.reason === SetAsideDataReason.MOVED &&
      record.operation === undefined &&
      record.unconfirmed === undefined &&
      !isVolumeLost(view, record);
    const againMs = millisOf(positionOfSetAside(data).latest) + MOVED_KEEP_MS;
    if (!mayExpire) return NOTHING;
    return againMs <= env.nowMs() ? replace(undefined, true) : { againMs };
  }
  const status = reports.statusOf(nodeId, setAsideJobId(id, data));
  if (status?.state === DONE) {
    const [found] = status.filled;
    return replace(
      found && { ...data, pending: false, bytes: found.bytes, writtenAt: found.dataAt },
    );
  }
  if (isTaken(view, nodeId, record.name)) return replace(undefined);
  if (status?.state !== FAILED) return NOTHING;
  const retryAtMs = status.sinceMs + backoffMs(RETRY, data.round);
  if (retryAtMs > env.nowMs()) return { againMs: retryAtMs };
  log.warn(
    { volume: record.name, node: data.place?.hostname, reason: status.error },
    'cannot set old data aside; trying again',
  );
  return replace({ ...data, round: data.round + 1 });
}

export const tendSetAside = (context: Context, volume: Volume): readonly Action[] =>
  volume.value.setAside.map((data) => tend(context, volume, data));

/** Clears the failures of automatic moves once no move is needed. */
export function forgetMoves({ view }: Context, { id, value: record }: Volume): Action {
  const { outcome } = record;
  const staysDuringDrain = record.staysDuringDrain && isHomeDrained(view, record);
  const isStale =
    outcome !== undefined && outcome.cause !== VolumeOperationCause.USER && outcome.error !== '';
  if (!isStale && staysDuringDrain === record.staysDuringDrain) return NOTHING;
  const next = { ...record, staysDuringDrain, outcome: isStale ? undefined : outcome };
  return { write: (tx) => volumeRecords.update(tx, id, next) };
}

/** Ends the maintenance of a standby that is active again. A check that failed during it begins again (VMOV130). */
export function endMaintenance({ view }: Context, { id, value: record }: Volume): Action {
  const back = record.standbys.find(({ place, staysDuringDrain }) => {
    const node = view.nodes.get(place?.nodeId ?? '');
    return staysDuringDrain && node !== undefined && !isDrained(node);
  });
  if (back === undefined) return NOTHING;
  const standbys = record.standbys.map((each) =>
    each === back ? { ...each, staysDuringDrain: false } : each,
  );
  const startChecks = record.startChecks.filter(
    ({ place, state }) => place?.nodeId !== back.place?.nodeId || state === StartCheckState.PASSED,
  );
  return { write: (tx) => volumeRecords.update(tx, id, { ...record, standbys, startChecks }) };
}

export function tendDiscard(
  { view, env, reports, log }: Context,
  stored: Stored<VolumeDiscard>,
): Action {
  const { id, value } = stored;
  const status = reports.statusOf(value.nodeId, discardJobId(stored));
  if (status?.state === DONE || view.nodes.get(value.nodeId) === undefined)
    return { write: (tx) => volumeDiscards.remove(tx, id) };
  if (status?.state !== FAILED) return NOTHING;
  const retryAtMs = status.sinceMs + backoffMs(RETRY, value.round);
  if (retryAtMs > env.nowMs()) return { againMs: retryAtMs };
  log.warn(
    { volume: value.name, nodeId: value.nodeId, reason: status.error },
    'cannot delete a copy of a volume; trying again',
  );
  return { write: (tx) => volumeDiscards.update(tx, id, { ...value, round: value.round + 1 }) };
}
