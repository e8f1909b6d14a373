/**
 * What users can do to volume records (VAPI1 to VAPI6). Each operation is one transaction, and throws an
 * `RpcError` before it writes anything if it is refused.
 */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { operationTitle } from '../../../shared/model/data/volume-moves.ts';
import {
  directoryVolumeName,
  isSticky,
  modeName,
  mountedText,
  SETTINGS_PARTS,
} from '../../../shared/model/data/volumes.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState, TaskState } from '../../../shared/wire/gen/types.ts';
import {
  VolumeMode,
  type VolumeRecord,
  VolumeRecordState,
  VolumeSettings,
} from '../../../shared/wire/gen/volume_records.ts';
import type {
  RemoveSetAsideRequest,
  SetVolumeSettingsRequest,
} from '../../../shared/wire/gen/volumes.ts';
import { Code, RpcError } from '../../../shared/rpc/errors.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { isSameMachine, nodesOfMachine } from './machines.ts';
import { placedTasks, type ServiceMount, serviceMounts, taskMounts } from './mounts.ts';
import { standbyDirectories, withLastCopyKept } from './moves/transitions.ts';
import { isVolumeLost } from './moves/wishes.ts';
import { discard } from './moves/write.ts';
import {
  declaredSettingsOf,
  placeOf,
  rehomed,
  settingsOf,
  updatePolicy,
  volumePolicies,
  volumeRecords,
  ownSettingsOf,
  volumeNamed,
} from './stored.ts';
import { attachAgain } from './node-data/attach.ts';
import { dropPolicy, dropUnusedStackPolicy } from './settings/stack-policies.ts';

const refused = (text: string): RpcError => new RpcError(Code.FAILED_PRECONDITION, text);

export const usersOf = ({ users }: VolumeRecord): readonly string[] =>
  users.map(({ service }) => service);

function recordOf(view: View, id: string): VolumeRecord {
  const record = volumeRecords.get(view, id)?.value;
  if (record === undefined) throw new RpcError(Code.NOT_FOUND, `volume ${id} not found`);
  return record;
}

const hostnameOf = (view: View, nodeId: string): string =>
  view.nodes.get(nodeId)?.description?.hostname ?? nodeId;

/** The records that a policy for this name or template governs. A policy for a record's own name wins. */
function governedBy(view: View, name: string): readonly Stored<VolumeRecord>[] {
  if (!name.includes('{{')) return volumeRecords.find(view, name);
  return volumeRecords
    .all(view)
    .filter(({ value }) => value.source === name)
    .filter(({ value }) => volumePolicies.find(view, value.name).length === 0);
}

/** @throws RpcError if these services write to the volume on several machines */
export function refuseScattered(
  view: View,
  services: readonly string[],
  name: string,
  mode: VolumeMode,
): void {
  const writers = placedTasks(view, services, name).filter((task) =>
    taskMounts(view, task, name).some(({ readonly }) => !readonly),
  );
  const [first] = writers;
  if (first === undefined) return;
  if (writers.every(({ nodeId }) => isSameMachine(view, first.nodeId, nodeId))) return;
  const nodes = [...new Set(writers.map(({ nodeId }) => hostnameOf(view, nodeId)))].toSorted();
  throw refused(
    `cannot set volume ${name} to mode ${modeName(mode)}: tasks write to separate copies of it on ` +
      `nodes ${nodes.join(', ')}. Scale down to one replica, or constrain the tasks to one node, first`,
  );
}

/** Without its record nothing would list, or ever delete, the directories of a volume on other nodes. */
function refuseForgetting({ name, operation, standbys, setAside }: VolumeRecord): void {
  const refuse = (cause: string): RpcError =>
    refused(`cannot set volume ${name} to mode per-node: ${cause}`);
  if (operation !== undefined) throw refuse(`it is ${operationTitle(operation)}`);
  if (standbys.length > 0)
    throw refuse(`it has standby copies. Run "skein volume update --copies 0 ${name}" first`);
  if (setAside.length > 0)
    throw refuse(
      'it has data that was set aside. List that with "skein volume ls --all", and remove it first',
    );
}

export type ModeChange = {
  readonly isChange: boolean;
  /** The mode that is replaced; UNSET if the volume has neither a record nor a policy. */
  readonly previous: VolumeMode;
};

/** What `setMode` would do. @throws RpcError if it would be refused */
export function planMode(view: View, name: string, mode: VolumeMode): ModeChange {
  const { mode: policy = VolumeMode.UNSET, holders = [] } =
    volumePolicies.find(view, name)[0]?.value ?? {};
  const records = governedBy(view, name).map(({ value }) => value);
  const previous = records.find((record) => record.mode !== mode)?.mode ?? policy;
  // The user's `per-node` frees the tasks from the nodes on which the volume was found.
  if (previous === mode) return { isChange: holders.length > 0, previous };
  if (mode === VolumeMode.PER_NODE) for (const record of records) refuseForgetting(record);
  if (isSticky(mode)) {
    // Its home would count as certain, without the marker that a follow or pinned volume has.
    const doubted = records.find((each) => each.unconfirmed !== undefined && !isSticky(each.mode));
    if (doubted !== undefined) {
      throw refused(
        `cannot set volume ${doubted.name} to mode ${modeName(mode)}: the cluster was restored, and another node ` +
          'may have newer data. Settle that first; "skein volume ls" says how',
      );
    }
    for (const record of records) refuseScattered(view, usersOf(record), record.name, mode);
    // Without a record, each replicated service would get one.
    const mounts = records.length === 0 ? (serviceMounts(view).get(name) ?? []) : [];
    for (const { spec } of mounts.map(({ service }) => service)) {
      if (spec.mode?.case === 'global' || spec.mode?.case === 'globalJob') continue;
      refuseScattered(view, [spec.annotations.name], name, mode);
    }
  }
  return { isChange: true, previous };
}

/** Sets the mode of a volume name or template, which need not exist yet. */
export function setMode(
  tx: Transaction,
  name: string,
  mode: VolumeMode,
  newId: () => string,
): ModeChange {
  const change = planMode(tx, name, mode);
  if (!change.isChange && mode !== VolumeMode.PER_NODE) return change;
  for (const { id, value } of governedBy(tx, name)) {
    if (mode === VolumeMode.PER_NODE) volumeRecords.remove(tx, id);
    else if (value.mode !== mode) {
      volumeRecords.update(tx, id, {
        ...value,
        mode,
        leftBehind: value.leftBehind && !isSticky(mode),
      });
    }
  }
  updatePolicy(tx, name, { mode, isChosen: true, holders: [] }, newId);
  return change;
}

/** What `SetSettings` would store. A volume without settings of its own starts from those of its template. */
export function planSettings(view: View, { name, settings, parts }: SetVolumeSettingsRequest) {
  const volume = volumeNamed(view, name);
  const previous = settingsOf(view, volume) ?? VolumeSettings.create();
  // Settings of its own end an anonymous volume's inheritance, but not the copies that it has.
  const copies = declaredSettingsOf(view, volume)?.copies ? undefined : previous.copies;
  const before = ownSettingsOf(view, volume) ?? VolumeSettings.create({ copies });
  const replaced = Object.entries(SETTINGS_PARTS).filter(([part]) => parts.includes(part));
  const change = Object.fromEntries(replaced.map(([, field]) => [field, settings?.[field]]));
  const next = { ...previous, ...change };
  const own = { ...before, ...change };
  return { previous, next, own, changed: !deepEqual(previous, next) || !deepEqual(before, own) };
}

/** The services controller replaces them, and placement sends the replacements to the new home. */
export function shutDown(tx: Transaction, tasks: readonly TaskRow[]): void {
  for (const id of tasks.map((task) => task.id)) {
    tx.tasks.patch(id, { desiredState: TaskState.SHUTDOWN });
  }
}

/** Shuts down the tasks of the record's users on other machines than this node's. Returns the ids of their nodes. */
export function stopElsewhere(tx: Transaction, record: VolumeRecord, nodeId: string): string[] {
  const tasks = placedTasks(tx, usersOf(record), record.name).filter(
    (task) => !isSameMachine(tx, nodeId, task.nodeId),
  );
  const nodeIds = tasks.map((task) => task.nodeId);
  shutDown(tx, tasks);
  return nodeIds;
}

const givenUp = (view: View, record: VolumeRecord): VolumeRecord => ({
  ...(isVolumeLost(view, record) ? withLastCopyKept(record) : record),
  unconfirmed: undefined,
  superseded: undefined,
  refilledAt: undefined,
});

/** Declares the volume on this node to be the record's data. */
export function adopt(tx: Transaction, recordId: string, nodeId: string, nowMs: number): void {
  const record = recordOf(tx, recordId);
  const node = tx.nodes.get(nodeId);
  if (node === undefined) throw new RpcError(Code.NOT_FOUND, `node ${nodeId} not found`);
  const { name } = record;
  const other = volumeRecords
    .find(tx, name)
    .find(
      ({ id, value }) => id !== recordId && isSameMachine(tx, nodeId, value.home?.nodeId ?? ''),
    );
  if (other !== undefined) {
    const { hostname } = placeOf(node);
    throw refused(
      `cannot adopt volume ${name} on node ${hostname}: the volume of that name there holds the data ` +
        `of ${usersOf(other.value).join(', ') || 'another service'}. Choose another node`,
    );
  }
  const moved = rehomed(givenUp(tx, record), placeOf(node), nowMs);
  volumeRecords.update(tx, recordId, {
    ...moved,
    epoch: record.epoch + 1,
    state: VolumeRecordState.BOUND,
  });
  shutDown(tx, attachAgain(tx, name, nodeId));
  stopElsewhere(tx, record, nodeId);
}

const isAliveAndUndrained = ({ status, spec }: Node): boolean =>
  status.state !== NodeStatusState.DOWN && spec.availability !== NodeSpecAvailability.DRAIN;

/** Gives up the record's data, so that the next task starts on any node. */
export function reset(tx: Transaction, recordId: string, nowMs: number): void {
  const record = recordOf(tx, recordId);
  const { name, home, state } = record;
  if (home === undefined) return;
  if (
    state !== VolumeRecordState.MISSING &&
    nodesOfMachine(tx, home.nodeId).some(isAliveAndUndrained)
  ) {
    throw refused(
      `cannot reset volume ${name}: its data is on node ${hostnameOf(tx, home.nodeId)}, which is ` +
        `available. To delete the data, remove the services that mount it and run "skein volume rm ${name}"`,
    );
  }
  const homeless = rehomed(givenUp(tx, record), undefined, nowMs);
  volumeRecords.update(tx, recordId, {
    ...homeless,
    epoch: record.epoch + 1,
    state: VolumeRecordState.NEW,
  });
  shutDown(tx, placedTasks(tx, usersOf(record), name));
}

/** The names of the services that mount this record's volume, and not a namesake on another node. */
export function mountersOf(
  view: View,
  { id, value }: Stored<VolumeRecord>,
  mounts: readonly ServiceMount[],
): readonly string[] {
  const elsewhere = volumeRecords
    .find(view, value.name)
    .flatMap((other) => (other.id === id ? [] : usersOf(other.value)));
  const names = new Set(mounts.map(({ service }) => service.spec.annotations.name));
  return [...names]
    .filter((name) => usersOf(value).includes(name) || !elsewhere.includes(name))
    .toSorted();
}

function refuseMounted(name: string, services: readonly string[]): void {
  if (services.length > 0) throw refused(mountedText(name, services));
}

/** Has a node delete data that was set aside. */
export function removeSetAside(
  tx: Transaction,
  { id, directory }: RemoveSetAsideRequest,
  newId: () => string,
): void {
  const record = recordOf(tx, id);
  const data = record.setAside.find((each) => each.directory === directory);
  const name = directoryVolumeName(record.name, directory);
  if (data === undefined) throw new RpcError(Code.NOT_FOUND, `volume ${name} not found`);
  if (data.pending)
    throw refused(
      `cannot remove volume ${name}: node ${data.place?.hostname ?? ''} has yet to set the data aside. Wait until it is back`,
    );
  if (record.operation !== undefined)
    throw refused(
      `cannot remove volume ${name}: volume ${record.name} is ${operationTitle(record.operation)}. Wait for that`,
    );
  const next = { ...record, setAside: record.setAside.filter((each) => each !== data) };
  volumeRecords.update(tx, id, next);
  discard(tx, { id, value: next }, [data], newId);
}

/** Whether an operation keeps the volume from being removed. */
export const isBusy = (view: View, record: VolumeRecord): boolean =>
  record.operation !== undefined && !isVolumeLost(view, record);

/** Removes a record with its copies, and its policy unless another volume needs that. Returns the record. */
export function remove(tx: Transaction, recordId: string, newId: () => string): VolumeRecord {
  const record = recordOf(tx, recordId);
  const { name, source } = record;
  const mounts = serviceMounts(tx);
  refuseMounted(name, mountersOf(tx, { id: recordId, value: record }, mounts.get(name) ?? []));
  const { operation, unswapped, standbys, setAside } = record;
  if (operation !== undefined && isBusy(tx, record))
    throw refused(
      `cannot remove volume ${name}: it is ${operationTitle(operation)}. Wait for that`,
    );
  const staged = [operation, unswapped].flatMap((each) =>
    each === undefined ? [] : [{ place: each.target, directory: each.directory }],
  );
  discard(
    tx,
    { id: recordId, value: record },
    [...staged, ...standbyDirectories(standbys), ...setAside],
    newId,
  );
  volumeRecords.remove(tx, recordId);
  if (volumeRecords.find(tx, name).length === 0) dropPolicy(tx, name);
  const isSourceUsed =
    volumeRecords.all(tx).some(({ value }) => value.source === source) ||
    [...mounts.values()].flat().some(({ mount }) => mount.source === source);
  if (!isSourceUsed) dropPolicy(tx, source);
  dropUnusedStackPolicy(tx, record.stack);
  return record;
}

/** Removes the policy of a name or template that has no record. */
export function removePolicy(tx: Transaction, name: string): void {
  const services = [...serviceMounts(tx).values()]
    .flat()
    .filter((each) => each.name === name || each.mount.source === name)
    .map(({ service }) => service.spec.annotations.name);
  refuseMounted(name, [...new Set(services)].toSorted());
  if (volumePolicies.find(tx, name).length === 0) {
    throw new RpcError(Code.NOT_FOUND, `volume ${name} not found`);
  }
  dropPolicy(tx, name);
}
