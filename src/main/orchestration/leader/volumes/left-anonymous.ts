/** Lets a slot follow its other data to another node, when its anonymous volumes are on a lost one (ANON23). */
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { canBeRefilled } from '../../../../shared/model/data/volume-place.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { isAlive, isWanted } from '../../../../shared/model/states.ts';
import type { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Controller, Leading } from '../../../cluster/store/controller.ts';
import type { View } from '../../../cluster/store/view.ts';
import { bindingsOf } from '../../../workloads/volumes/bindings.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { homeNodesOf, isVolumeLost } from '../../../workloads/volumes/moves/wishes.ts';
import { anonymousRecords } from '../../../workloads/volumes/node-data/anonymous-records.ts';
import { leaveBehind } from '../../../workloads/volumes/node-data/attach.ts';
import { tiesOf } from '../../../workloads/volumes/node-data/binds.ts';
import {
  mayStayBehind,
  volumeRecordOf,
} from '../../../workloads/volumes/node-data/kept-volumes.ts';
import { settingsOf, volumeRecords } from '../../../workloads/volumes/stored.ts';

/** While a node is down, many kinds of change can let a slot leave it. */
const POLL_MS = 1000;

/** The nodes of the data for which a slot and its group wait. Empty strings stand for volumes that were reset. */
export function dataHomesOf(
  view: View,
  service: Service,
  slot: number,
  counts: (record: VolumeRecord) => boolean = () => true,
): readonly string[] {
  const group = hostGroupOf(view, service).map((member) => claimantOfSlot(member, 1));
  return [claimantOfSlot(service, slot), ...group].flatMap((task) => {
    const volumes = bindingsOf(view, task)
      .flatMap(({ record }) => record?.value ?? [])
      .filter((record) => isSticky(record.mode) && counts(record))
      .filter(
        (record) =>
          !(isVolumeLost(view, record) && canBeRefilled(record, settingsOf(view, record))),
      );
    return [...volumes, ...tiesOf(view, task)].map(({ home }) => home?.nodeId ?? '');
  });
}

/** Whether the slot and its group have data that must not stay behind, and all of that is on other nodes. */
export function hasOtherDataLeft(
  view: View,
  service: Service,
  slot: number,
  nodeId: string,
): boolean {
  const homes = dataHomesOf(view, service, slot, (other) => !mayStayBehind(view, other));
  return homes.length > 0 && !homes.some((id) => isSameMachine(view, nodeId, id));
}

function verdictOn(view: View, kept: AnonymousRecord): 'keep' | 'wait' | 'leave' | 'forget' {
  const service = view.services.get(kept.serviceId);
  const record = volumeRecordOf(view, kept);
  // The service may be created again (ANON11).
  if (service === undefined) return record === undefined ? 'forget' : 'keep';
  // The entry of a removed volume stays, so that a repeated report does not record that volume again.
  if (kept.isDetached || record?.home === undefined) return 'keep';
  if (homeNodesOf(view, record).some(isAlive)) return 'keep';
  const isNeeded = view.tasks.bySlot(service.id, kept.slot).some(isWanted);
  if (!isNeeded || record.staysDuringDrain || !mayStayBehind(view, record)) return 'wait';
  return hasOtherDataLeft(view, service, kept.slot, record.home.nodeId) ? 'leave' : 'wait';
}

export function anonymousVolumesLeftBehind({ store, env, log }: Leading): Controller {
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
      const verdict = store.head((view) => verdictOn(view, kept.value));
      if (verdict === 'forget') yield (tx) => anonymousRecords.remove(tx, id);
      if (verdict === 'leave') {
        const { serviceId, volume } = kept.value;
        log.warn(
          { serviceId, volume },
          'starting a task without its anonymous volume, because its other data has left the lost node',
        );
        yield (tx) => leaveBehind(tx, kept, env.nowMs());
      }
      return verdict === 'wait' ? env.nowMs() + POLL_MS : undefined;
    },
  };
}
