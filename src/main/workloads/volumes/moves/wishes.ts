/** When the leader moves a volume by itself, and what that means for its tasks meanwhile (VMOV5). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { concurrencyOf, sharesData } from '../../../../shared/model/data/data-sharing.ts';
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import {
  type Fallback,
  failoverCopyOf,
  fallbacksOf,
  isHalted,
} from '../../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { isAlive, isDrained } from '../../../../shared/model/states.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import {
  VolumeMode,
  VolumeOperationCause,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { bindingsOf } from '../bindings.ts';
import { volumeLackedBy } from '../holders.ts';
import { placedTasks } from '../mounts.ts';
import { isSameMachine, nodesOfMachine } from '../machines.ts';
import { tiesOf } from '../node-data/binds.ts';
import { slotsOf, type Volume } from './groups.ts';

export const homeNodesOf = (view: View, { home }: VolumeRecord): readonly Node[] =>
  nodesOfMachine(view, home?.nodeId ?? '');

/** Whether a drain leaves no node that could run the volume's tasks. */
export function isHomeDrained(view: View, record: VolumeRecord): boolean {
  const nodes = homeNodesOf(view, record);
  return nodes.some(isDrained) && nodes.every((node) => isDrained(node) || !isAlive(node));
}

/** Whether the data cannot be reached: its node is down or removed, or no longer has it. A node whose disk has failed is down. */
export const isVolumeLost = (view: View, record: VolumeRecord): boolean =>
  record.state === VolumeRecordState.MISSING || !homeNodesOf(view, record).some(isAlive);

/** The copies that a message may offer. The record of a lost volume also lists those on removed nodes. */
export const remainingCopies = (view: View, record: VolumeRecord): readonly Fallback[] =>
  fallbacksOf(record).filter(({ place }) => view.nodes.get(place.nodeId) !== undefined);

export const usableCopy = (view: View, record: VolumeRecord): Fallback | undefined =>
  failoverCopyOf(record, (id) => isAlive(view.nodes.get(id)));

const follows = ({ mode, state }: VolumeRecord): boolean =>
  mode === VolumeMode.FOLLOW && state === VolumeRecordState.BOUND;

const needsData = ({ spec }: Service): boolean => sharesData(spec) && concurrencyOf(spec) > 0;

/** The nodes with other data that a sharing service needs together with this volume (DATA5). */
export function apartFrom(view: View, volume: Volume): readonly Node[] {
  const homes = volume.value.users.flatMap(({ service: name, slot }) => {
    const service = view.services.byName(name);
    if (service === undefined || !needsData(service)) return [];
    const task = claimantOfSlot(service, slot);
    const records = bindingsOf(view, task).flatMap(({ record }) => record ?? []);
    if (records.every(({ id }) => id !== volume.id)) return [];
    const staying = records
      .map(({ value }) => value)
      .filter(({ mode, state }) => isSticky(mode) && state === VolumeRecordState.BOUND);
    const homeId = volume.value.home?.nodeId ?? '';
    // A task that an older version has started without such a volume keeps running.
    const isPlaced = placedTasks(view, [name], volume.value.name).length > 0;
    const lacked = isPlaced ? undefined : volumeLackedBy(view, task, homeId);
    return [...staying, ...tiesOf(view, task), { home: lacked?.holders[0] }].flatMap(
      ({ home }) => home?.nodeId ?? [],
    );
  });
  return [...new Set(homes)]
    .filter((id) => !isSameMachine(view, id, volume.value.home?.nodeId ?? ''))
    .flatMap((id) => nodesOfMachine(view, id).filter(isAlive));
}

/** Whether the leader still tries to bring the volume and that data to one node. */
export const isGathering = (view: View, volume: Volume): boolean =>
  mayMove(volume.value) && !isVolumeLost(view, volume.value) && apartFrom(view, volume).length > 0;

/** Why the volume should leave its home, if it should. */
export function causeToMove(view: View, volume: Volume): VolumeOperationCause | undefined {
  const { value: record } = volume;
  if (!follows(record) || record.staysDuringDrain) return undefined;
  if (isHomeDrained(view, record)) return VolumeOperationCause.DRAIN;
  const mustLeave =
    isHomeExcluded(view, volume) ||
    (!isVolumeLost(view, record) && apartFrom(view, volume).length > 0);
  return mustLeave ? VolumeOperationCause.CONSTRAINTS : undefined;
}

/** Whether the constraints of a service that uses the volume exclude its node. */
export function isHomeExcluded(view: View, volume: Volume): boolean {
  const { value: record } = volume;
  const nodes = homeNodesOf(view, record);
  const excluded = record.users.filter(({ service }) => {
    const constraints = view.services.byName(service)?.spec.task.placement?.constraints ?? [];
    return nodes.length > 0 && constraints.length > 0 && !nodes.some(constraintTest(constraints));
  });
  const stillMounts = (name: string): boolean =>
    slotsOf(view, volume).some(({ service }) => service.spec.annotations.name === name);
  return excluded.some(({ service }) => stillMounts(service));
}

/** Whether the leader still tries to move the volume when something calls for that. */
export const mayMove = (record: VolumeRecord): boolean =>
  follows(record) && !record.staysDuringDrain && record.outcome?.gaveUp !== true;

/** Whether the volume's tasks run on its drained home. A move that is given up does not stop them (VMOV40). */
export const outlastsDrain = (view: View, record: VolumeRecord): boolean =>
  follows(record) && !record.staysDuringDrain && !isHalted(record) && isHomeDrained(view, record);
