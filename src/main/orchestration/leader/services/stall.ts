/**
 * Reports in a service's update status that the update is stalled, and withdraws the report
 * (SVC40).
 */
import { millisOf } from '../../../../shared/model/time.ts';
import { stallOf, withStall } from '../../../../shared/model/services/update-stall.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { UpdateStatusUpdateState } from '../../../../shared/wire/gen/types.ts';
import type { Ledger } from './core/ledger.ts';
import {
  type Blockage,
  blockageOf,
  combined,
  PROGRESS_DEADLINE_MS,
  stallReason,
} from './core/stall.ts';
import { type Part, rowsOf } from '../rows.ts';
import type { Slots } from './slots.ts';

/** How many slots are read before yielding to the event loop. */
const SLOTS_AT_ONCE = 200;

/**
 * Reports or clears a stall of an update that waits only for new tasks to run. Returns when to
 * check again.
 */
export function* checkStall(slots: Slots, service: Service, ledger: Ledger): Part<number> {
  const { env } = slots.leading;
  // The deadline restarts under a new leader: until the nodes have reconnected, the scheduler's
  // reasons are misleading.
  const changedMs = Math.max(slots.ledSinceMs, millisOf(service.meta.updatedAt), ledger.settledMs);
  const earliestMs = changedMs + PROGRESS_DEADLINE_MS;
  if (stallOf(service.updateStatus) === undefined && env.nowMs() < earliestMs) return earliestMs;
  const blockage = yield* blockageOfAll(slots, service, ledger);
  if (blockage === undefined) yield* reportStall(slots, service, undefined);
  else {
    const deadlineMs = Math.max(earliestMs, blockage.sinceMs + PROGRESS_DEADLINE_MS);
    if (env.nowMs() < deadlineMs) return deadlineMs;
    const isRollback = service.updateStatus?.state === UpdateStatusUpdateState.ROLLBACK_STARTED;
    yield* reportStall(slots, service, stallReason(blockage, isRollback));
  }
  return env.nowMs() + PROGRESS_DEADLINE_MS;
}

/**
 * Returns why the slots that are being updated are blocked, or undefined unless all of them are.
 */
function* blockageOfAll(
  { leading, pulls }: Slots,
  { id }: Service,
  { busy }: Ledger,
): Part<Blockage | undefined> {
  let all: Blockage | undefined;
  let count = 0;
  for (const slot of busy) {
    const blockage = leading.store.head((view) => {
      const rows = rowsOf(view, id, slot);
      if (rows.some((row) => pulls.isPulling(row.id))) return undefined;
      return blockageOf(rows, (row) => view.nodes.get(row.nodeId));
    });
    if (blockage === undefined) return undefined;
    all = all === undefined ? blockage : combined(all, blockage);
    count += 1;
    if (count % SLOTS_AT_ONCE === 0) yield undefined;
  }
  return all;
}

/**
 * Writes the reason for a stall to the update status, or clears it if `reason` is undefined. Does
 * nothing if the service's spec has changed since `read`.
 */
export function* reportStall(slots: Slots, read: Service, reason: string | undefined): Part {
  const service = slots.current(read);
  if (service?.updateStatus === undefined || stallOf(service.updateStatus) === reason) return;
  const updateStatus = withStall(service.updateStatus, reason);
  yield (tx) => tx.services.update({ ...service, updateStatus });
}
