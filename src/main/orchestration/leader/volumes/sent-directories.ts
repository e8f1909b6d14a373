/** Finds the volumes that hold only sent files, and lets their tasks start on another node when theirs is lost (VAPI22). */
import { hasMountAbility } from '../../../../shared/model/data/mount-labels.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { canBeRefilled } from '../../../../shared/model/data/volume-place.ts';
import { isAlive, isDrained, isWanted } from '../../../../shared/model/states.ts';
import type { SentChanges } from '../../../../shared/wire/gen/consequences.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';
import {
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type {
  Controller,
  Leading,
  Reconciliation,
  Write,
} from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import { volumeOf } from '../../../workloads/volumes/moves/begin.ts';
import {
  type BoundSlot,
  taskGroupOf,
  slotsMovingWith,
  slotsOfAll,
  type Volume,
} from '../../../workloads/volumes/moves/groups.ts';
import { homeNodesOf } from '../../../workloads/volumes/moves/wishes.ts';
import { reset } from '../../../workloads/volumes/operations.ts';
import { emptyArchiveFor, showsOnlySentFiles } from '../../../workloads/volumes/only-sent-files.ts';
import { settingsOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import {
  awaitedUntilMs,
  isAvailable,
  isGivenUp,
} from '../../../../shared/model/nodes/node-status.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { awaitedLostFilesOf } from './awaited-files.ts';
import { dataHomesOf } from './left-anonymous.ts';

const CHECK_EVERY_MS = 15_000;
/** The node reads all sent files for a check, so the pause after it is at least this multiple of its duration. */
const IDLE_FACTOR = 50;
const LOST_POLL_MS = 1000;
/** The hosts of a restored cluster may be about to join it. */
const REJOIN_MS = 60_000;
/** A container may have written after the last check, so a refill is reported for this long. */
const REPORTED_MS = 24 * 3_600_000;

const change =
  (id: string, fields: Partial<VolumeRecord>): Write =>
  (tx) =>
    volumeRecords.update(tx, id, { ...volumeOf(tx, id).value, ...fields });

/** Whether a slot has waited long enough for the lost home of the directory. */
function mayLeaveHome(
  view: View,
  { service, slot }: BoundSlot,
  record: VolumeRecord,
  nowMs: number,
): boolean {
  if (!view.tasks.bySlot(service.id, slot).some(isWanted) || record.staysDuringDrain) return false;
  const homes = dataHomesOf(view, service, slot);
  // The task goes where its other data is, as after a failover.
  if (homes.length > 0)
    return !homes.some((id) => isSameMachine(view, record.home?.nodeId ?? '', id));
  const matches = constraintTest(service.spec.task.placement?.constraints ?? []);
  const isOver = homeNodesOf(view, record).every(
    (node) => isDrained(node) || (isGivenUp(node) && nowMs >= awaitedUntilMs(node)),
  );
  return isOver && [...view.nodes.all()].some((node) => isAvailable(node) && matches(node));
}

function isRefillDue(view: View, volume: Volume, nowMs: number): boolean {
  const { value: record } = volume;
  const slots = slotsOfAll(view, [volume]);
  return (
    canBeRefilled(record, settingsOf(view, record)) &&
    homeNodesOf(view, record).every(({ status }) => status.state === NodeStatusState.DOWN) &&
    nowMs >= millisOf(record.unconfirmed?.since) + REJOIN_MS &&
    taskGroupOf(view, volume).every(({ value }) => value.operation === undefined) &&
    // On another node, the directory would draw these tasks away from their files.
    slotsMovingWith(view, [volume]).every(
      ({ service, slot }) => awaitedLostFilesOf(view, service, slot).length === 0,
    ) &&
    slots.some((slot) => mayLeaveHome(view, slot, record, nowMs))
  );
}

export function sentDirectories(
  { store, env, log }: Leading,
  inventory: VolumeInventory,
): Controller {
  /** By record ID. A volume that was found written is not checked again in this term. */
  const dueMs = new Map<string, number>();

  function* check({ id, value: { name, epoch } }: Volume, nodeId: string): Reconciliation {
    const beganMs = env.nowMs();
    const answers: (SentChanges | string)[] = [];
    yield inventory.preview?.(nodeId, emptyArchiveFor(name)).then((answer) => answers.push(answer));
    const [changes] = answers;
    const record = store.head((view) => volumeRecords.get(view, id))?.value;
    // A node that does not answer may just have been lost, so its last answer stays.
    if (typeof changes === 'object' && record?.epoch === epoch) {
      const hasOnlySentFiles = showsOnlySentFiles(changes);
      const pauseMs = changes.hasWrites ? Infinity : IDLE_FACTOR * (env.nowMs() - beganMs);
      if (hasOnlySentFiles !== record.hasOnlySentFiles) yield change(id, { hasOnlySentFiles });
      else dueMs.set(id, env.nowMs() + pauseMs);
    }
    return env.nowMs() + CHECK_EVERY_MS;
  }

  return {
    name: 'sent directories',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      for (const each of changes) {
        const volume = volumeRecords.of(each);
        if (volume?.value.receivesFiles === true) enqueue(volume.id);
      }
    },
    *reconcile(id) {
      const volume = store.head((view) => volumeRecords.get(view, id));
      if (volume === undefined) return void dueMs.delete(id);
      const { name, state, operation, refilledAt, hasOnlySentFiles } = volume.value;
      const nowMs = env.nowMs();
      const home = store.head((view) => homeNodesOf(view, volume.value).find(isAlive));
      if (refilledAt !== undefined && nowMs >= millisOf(refilledAt) + REPORTED_MS) {
        yield change(id, { refilledAt: undefined });
      } else if (home === undefined && hasOnlySentFiles) {
        if (!store.head((view) => isRefillDue(view, volume, nowMs))) return nowMs + LOST_POLL_MS;
        log.warn({ volume: name }, 'filling a lost volume with its sent files again');
        yield (tx) => {
          reset(tx, id, nowMs);
          change(id, { refilledAt: timestampOf(nowMs) })(tx);
        };
      } else if (home !== undefined && hasMountAbility(home, 'previews')) {
        const isSettled = state === VolumeRecordState.BOUND && operation === undefined;
        if (isSettled && nowMs >= (dueMs.get(id) ?? 0)) return yield* check(volume, home.id);
      }
      return nowMs + CHECK_EVERY_MS;
    },
  };
}
