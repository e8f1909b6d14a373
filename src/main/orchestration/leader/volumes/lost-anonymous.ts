/** Lets a slot start without its anonymous volumes when their node does not come back (ANON9, ANON21, ANON22). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { type Claimant, claimantOfSlot } from '../../../../shared/model/data/data.ts';
import {
  isAvailable,
  isGivenUp,
  mayStillRunTasks,
  NODE_MESSAGE,
} from '../../../../shared/model/nodes/node-status.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { canBeRefilled } from '../../../../shared/model/data/volume-place.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { isAlive, isDrained, isWanted } from '../../../../shared/model/states.ts';
import type { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import { bindingsOf } from '../../../workloads/volumes/bindings.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { homeNodesOf, isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { leaveBehind } from '../../../workloads/volumes/node-data/attach.ts';
import { tiesOf } from '../../../workloads/volumes/node-data/binds.ts';
import {
  anonymousRecords,
  isExpendable,
  keptMountsOf,
  keptSlotsOf,
  volumeRecordOf,
} from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { settingsOf, volumeRecords } from '../../../workloads/volumes/stored.ts';

/** A host that was shut down cleanly is probably rebooting. */
const REBOOT_MS = 5 * 60_000;
/** Enough for a virtual machine to come back from a crash. */
export const SILENCE_MS = 60_000;
/** While a node is down, many kinds of change can let a slot leave it. */
const POLL_MS = 1000;

export type Hosts = {
  /** For how long the host of a node that is down is known not to have answered. */
  readonly silenceMsOf: (nodeId: string) => number;
};
export type Timing = Hosts & { readonly nowMs: number };

/** Until when tasks wait for the anonymous volumes of a node that is down. */
export const awaitedUntilMs = ({ meta, status }: Node): number =>
  millisOf(meta.updatedAt) +
  (status.message === NODE_MESSAGE.hostShutdown ? REBOOT_MS : SILENCE_MS);

/** The nodes of the data that a task does not start without. Undefined for a volume that was reset. */
function essentialHomesOf(view: View, task: Claimant): readonly (string | undefined)[] {
  const volumes = bindingsOf(view, task)
    .flatMap(({ record }) => record?.value ?? [])
    .filter((record) => isSticky(record.mode) && !isExpendable(view, record))
    .filter(
      (record) => !(isVolumeLost(view, record) && canBeRefilled(record, settingsOf(view, record))),
    );
  return [...volumes, ...tiesOf(view, task)].map(({ home }) => home?.nodeId);
}

/** Whether leaving this volume takes a task away from an anonymous one, as the reset of a sent directory can. */
const costsAnonymousData = (view: View, { users }: VolumeRecord): boolean =>
  users
    .flatMap(({ service }) => view.services.byName(service) ?? [])
    .flatMap((service) => [service, ...hostGroupOf(view, service)])
    .some((service) =>
      keptSlotsOf(view, service).some(
        (slot) => keptMountsOf(view, claimantOfSlot(service, slot)).length > 0,
      ),
    );

function verdictOn(
  view: View,
  kept: AnonymousRecord,
  timing: Timing,
): 'keep' | 'wait' | 'leave' | 'forget' {
  const service = view.services.get(kept.serviceId);
  const record = volumeRecordOf(view, kept);
  // The service may be created again (ANON11).
  if (service === undefined) return record === undefined ? 'forget' : 'keep';
  // The entry of a removed volume stays, so that a repeated report does not record that volume again.
  if (kept.isDetached || record?.home === undefined) return 'keep';
  if (homeNodesOf(view, record).some(isAlive)) return 'keep';
  const slot = { service, slot: kept.slot };
  return isExpendable(view, record) && mayLeaveHome(view, slot, record, timing) ? 'leave' : 'wait';
}

/** Whether a slot has waited long enough for the lost home of a volume without which it can start. */
export function mayLeaveHome(
  view: View,
  { service, slot }: { readonly service: Service; readonly slot: number },
  record: VolumeRecord,
  timing: Timing,
): boolean {
  const nodeId = record.home?.nodeId ?? '';
  if (!view.tasks.bySlot(service.id, slot).some(isWanted) || record.staysDuringDrain) return false;
  const group = hostGroupOf(view, service).map((member) => claimantOfSlot(member, 1));
  const homes = [claimantOfSlot(service, slot), ...group].flatMap((task) =>
    essentialHomesOf(view, task),
  );
  // The task goes where its other data is, as after a failover.
  if (homes.length > 0) return !homes.some((id = '') => isSameMachine(view, nodeId, id));
  const matches = constraintTest(service.spec.task.placement?.constraints ?? []);
  const isAwaited = (node: Node): boolean =>
    !isGivenUp(node) ||
    timing.nowMs < awaitedUntilMs(node) ||
    (mayStillRunTasks(node) &&
      timing.silenceMsOf(node.id) < SILENCE_MS &&
      (isExpendable(view, record) || costsAnonymousData(view, record)));
  const isOver = homeNodesOf(view, record).every((node) => isDrained(node) || !isAwaited(node));
  return isOver && [...view.nodes.all()].some((node) => isAvailable(node) && matches(node));
}

export function lostAnonymousVolumes(
  { store, env, log }: Leading,
  { silenceMsOf }: Hosts,
): Controller {
  const ids = new Set<string>();
  return {
    name: 'anonymous volumes',
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      let concernsAll = false;
      for (const change of changes) {
        const { id } = anonymousRecords.of(change) ?? {};
        if (id !== undefined) {
          ids.add(id);
          enqueue(id);
        }
        const isRemoval = change.action === 'remove';
        if (change.kind === 'node') concernsAll ||= isRemoval || !isAlive(change.object);
        else if (change.kind === 'service' || volumeRecords.of(change) !== undefined)
          concernsAll ||= isRemoval;
      }
      if (concernsAll) for (const id of ids) enqueue(id);
    },
    *reconcile(id) {
      const kept = store.head((view) => anonymousRecords.get(view, id));
      if (kept === undefined) {
        ids.delete(id);
        return undefined;
      }
      const verdict = store.head((view) =>
        verdictOn(view, kept.value, { nowMs: env.nowMs(), silenceMsOf }),
      );
      if (verdict === 'forget') yield (tx) => anonymousRecords.remove(tx, id);
      if (verdict === 'leave') {
        const { serviceId, volume } = kept.value;
        log.warn(
          { serviceId, volume },
          'starting a task without its anonymous volume, whose node is lost',
        );
        yield (tx) => leaveBehind(tx, kept, env.nowMs());
      }
      return verdict === 'wait' ? env.nowMs() + POLL_MS : undefined;
    },
  };
}
