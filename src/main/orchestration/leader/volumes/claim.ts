/** Writes the records of a task's volumes in the transaction that assigns it to a node (VOL1, VOL5). */
import type { Env } from '../../../../shared/kit/env.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { GROUP_LABEL } from '../../../../shared/model/data/data-groups.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { originOf } from '../../../../shared/model/data/sent-archives.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { isHalted } from '../../../../shared/model/data/volume-moves.ts';
import { isSticky } from '../../../../shared/model/data/volumes.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { declaringStackOf } from '../../../../shared/stack/labels.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import {
  VolumeMode,
  VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import {
  type Binding,
  bindingsOf,
  claimantOf,
  writtenNamesOf,
} from '../../../workloads/volumes/bindings.ts';
import {
  storeHolders,
  type Unrecorded,
  unrecordedOf,
  withoutNamesakes,
} from '../../../workloads/volumes/holders.ts';
import type { VolumeHolder, VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import { isSameMachine, nodesOfMachine } from '../../../workloads/volumes/machines.ts';
import { hasRemovedData } from '../../../workloads/volumes/removed-data.ts';
import { placeOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { newestFirst } from '../services/core/tasks.ts';
import { dataPinOf } from './data-pin.ts';
import { hasStarted } from './evidence.ts';
import { stopExpectingHook } from '../../../workloads/volumes/expected-hook.ts';

const { NEW, BOUND } = VolumeRecordState;

type Location = Pick<VolumeRecord, 'mode' | 'state' | 'home'> &
  Partial<Pick<VolumeRecord, 'formerHomes'>>;

/** The first record of a task's volume. */
export const newRecord = (
  row: TaskRow,
  binding: Pick<Binding, 'name' | 'holder' | 'mount'>,
  place: Location,
  nowMs: number,
): VolumeRecord =>
  withUser(
    VolumeRecord.create({
      ...place,
      name: binding.name,
      source: binding.mount.source,
      receivesFiles: originOf(binding.mount) !== undefined,
      epoch: 1,
      since: timestampOf(nowMs),
    }),
    claimantOf(row),
    binding,
  );

/** The same object if the record lists the task's service and slot already. */
export function withUser(
  record: VolumeRecord,
  task: Claimant,
  { holder, mount }: Pick<Binding, 'holder' | 'mount'>,
): VolumeRecord {
  const service = task.serviceAnnotations.name;
  if (record.users.some((user) => user.service === service && user.slot === holder)) return record;
  const others = record.users.filter((user) => user.service !== service);
  const stack = record.stack || (declaringStackOf(mount) ?? '');
  // A volume that a restore has created learns from its stack's first mount that it is no sent directory.
  const isPlain = stack !== record.stack && originOf(mount) === undefined;
  const receivesFiles = record.receivesFiles && !isPlain;
  return { ...record, stack, receivesFiles, users: [...others, { service, slot: holder }] };
}

/** With Swarm's defaults, a volume that was in use before it had a record keeps its behavior unless a mode is set. */
export const inUseOn = (
  node: Node,
  row: TaskRow,
  volume: Pick<Binding, 'written' | 'mount'>,
): Location => ({
  mode:
    volume.written ??
    (hasComposeDefaults(row.shared().serviceAnnotations)
      ? defaultModeOf(volume, node)
      : VolumeMode.LOOSE),
  state: BOUND,
  home: placeOf(node),
});

export class VolumeClaims {
  readonly #env: Env;
  readonly #inventory: VolumeInventory;

  constructor(env: Env, inventory: VolumeInventory) {
    this.#env = env;
    this.#inventory = inventory;
  }

  /**
   * Records that the task gets its volumes on this node.
   * @returns false if the task must be placed again, because a record that the placement thread
   *   did not know puts its data elsewhere
   */
  claim(tx: Transaction, row: TaskRow, node: Node): boolean {
    const claimant = claimantOf(row);
    const isOnNode = ({ name }: Unrecorded): boolean =>
      withoutNamesakes(this.#inventory.holders(name)).some(({ nodeId }) =>
        isSameMachine(tx, nodeId, node.id),
      );
    const { here = [], other = [] } = Object.groupBy(unrecordedOf(tx, claimant), (volume) =>
      isOnNode(volume) ? 'here' : 'other',
    );
    // A volume that several nodes have gets its home here only if no other volume sends the task away.
    for (const volumes of [other, here]) {
      const found = volumes.filter((volume) => this.#recordExistingData(tx, row, volume, node));
      if (found.length > 0) return false;
    }
    const bindings = bindingsOf(tx, claimant);
    const isElsewhere = ({ record }: Binding): boolean => {
      const { mode, home } = record?.value ?? {};
      return isSticky(mode) && home !== undefined && !isSameMachine(tx, home.nodeId, node.id);
    };
    if (bindings.some(isElsewhere) || bindings.some(isStopped)) return false;
    for (const binding of bindings) this.#take(tx, row, binding, node);
    return true;
  }

  /** Stores where nodes have the volume. @returns whether that changes where the task goes */
  #recordExistingData(tx: Transaction, row: TaskRow, volume: Unrecorded, chosen: Node): boolean {
    const { name, mount, written, needsPlainData } = volume;
    const reported = this.#inventory.holders(name);
    const keepOnHolders = (): boolean => {
      storeHolders(tx, this.#inventory, name, this.#env.newId);
      return dataPinOf(tx, claimantOf(row)).homes?.includes(chosen.id) === false;
    };
    if (written === undefined && reported.some(({ isLocal }) => !isLocal)) return keepOnHolders();
    if (!needsPlainData) return false;
    const onlyReads = mount.readonly && !(GROUP_LABEL in row.shared().serviceAnnotations.labels);
    if (onlyReads && hasMadeEmpty(tx, row, reported)) return false;
    const last = lastNodeOf(tx, row, name);
    const place = last ? inUseOn(last, row, volume) : this.#reported(tx, row, volume, chosen);
    if (place === undefined) return false;
    const isHere = isSameMachine(tx, place.home?.nodeId ?? '', chosen.id);
    const isOnSeveral = (place.formerHomes ?? []).length > 0 || volume.holders.length > 1;
    if (last === undefined && written === undefined && isOnSeveral) {
      // The scheduler chooses among the nodes that have it. Readers need no record.
      if ((onlyReads || !isHere) && keepOnHolders()) return true;
      if (onlyReads) return false;
    }
    volumeRecords.create(tx, this.#env.newId(), newRecord(row, volume, place, this.#env.nowMs()));
    return !isHere;
  }

  /** Where nodes that the task could run on have reported the volume. */
  #reported(view: View, row: TaskRow, volume: Unrecorded, chosen: Node): Location | undefined {
    const matches = constraintTest(row.shared().spec.placement?.constraints ?? []);
    const allowed = this.#inventory
      .holders(volume.name)
      .filter(({ nodeId }) => nodesOfMachine(view, nodeId).some(matches));
    const holders = withoutNamesakes(allowed).flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? []);
    const home = holders.find(({ id }) => isSameMachine(view, id, chosen.id)) ?? holders[0];
    if (home === undefined) return undefined;
    const others = holders.filter(({ id }) => !isSameMachine(view, id, home.id));
    const isSplit = others.length > 0 && allowed.some(({ isEmpty }) => !isEmpty);
    // With Compose's defaults, the plan has asked which of them is right (VOL19).
    const isLoose = isSplit && !hasComposeDefaults(row.shared().serviceAnnotations);
    const mode = volume.written ?? (isLoose ? VolumeMode.LOOSE : VolumeMode.FOLLOW);
    return { mode, state: BOUND, home: placeOf(home), formerHomes: others.map(placeOf) };
  }

  #take(tx: Transaction, row: TaskRow, binding: Binding, node: Node): void {
    const nowMs = this.#env.nowMs();
    const { record, mount, name } = binding;
    if (record === undefined) {
      const mode = binding.written ?? defaultModeOf(binding, node);
      // A reader's record stays tentative. It only brings a writer that is placed later to its node.
      const hasFiles = this.#inventory.holders(name).some(({ isEmpty }) => !isEmpty);
      if (mount.readonly && (!isSticky(mode) || hasFiles)) return;
      const place = { mode, state: NEW, home: placeOf(node) };
      volumeRecords.create(tx, this.#env.newId(), newRecord(row, binding, place, nowMs));
      return;
    }
    stopExpectingHook(tx, record);
    let next = withUser(record.value, claimantOf(row), binding);
    if (next.home === undefined) next = { ...next, home: placeOf(node), since: timestampOf(nowMs) };
    else if (next.home.nodeId !== node.id && isSameMachine(tx, next.home.nodeId, node.id)) {
      next = { ...next, home: placeOf(node) };
    }
    if (next !== record.value) volumeRecords.update(tx, record.id, next);
  }
}

const isStopped = ({ record }: Binding): boolean =>
  record !== undefined && (isHalted(record.value) || record.value.unconfirmed !== undefined);

/** A Docker Engine does not report its volumes, and one that no stack declares may be an NFS share. */
const defaultModeOf = ({ mount }: Pick<Binding, 'mount'>, node: Node): VolumeMode =>
  isEngineNode(node) && declaringStackOf(mount) === undefined
    ? VolumeMode.LOOSE
    : VolumeMode.FOLLOW;

/** Whether the volume is empty everywhere, and the service's own tasks may have created it. Readers are not tied to such nodes. */
function hasMadeEmpty(view: View, row: TaskRow, holders: readonly VolumeHolder[]): boolean {
  if (holders.some(({ isEmpty }) => !isEmpty)) return false;
  const rows = view.tasks.byService(row.serviceId);
  return holders.every((each) => rows.some((own) => isSameMachine(view, each.nodeId, own.nodeId)));
}

/** The node of the slot's last task, if that wrote to the volume. Since an earlier task, the volume may have been removed. */
function lastNodeOf(view: View, row: TaskRow, name: string): Node | undefined {
  const last = newestFirst(view.tasks.bySlot(row.serviceId, row.slot)).find(hasStarted);
  if (last === undefined || !writtenNamesOf(view, last).includes(name)) return undefined;
  return hasRemovedData(view, last.nodeId, name) ? undefined : view.nodes.get(last.nodeId);
}
