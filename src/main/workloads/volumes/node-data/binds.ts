/** Which node has the directories of a task's bind mounts (BIND1 to BIND3). */
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { replicasShare } from '../../../../shared/model/data/data-sharing.ts';
import {
  type Claimant,
  claimantOfSlot,
  declaredTaskData,
  isWithin,
} from '../../../../shared/model/data/data.ts';
import { cleanPath } from '../../../../shared/model/tasks/docker-socket.ts';
import { bindModeOf, dataBindsOf } from '../../../../shared/model/data/node-data.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { millisOf, timestampOf } from '../../../../shared/model/time.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { BindRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { Mount } from '../../../../shared/wire/gen/types.ts';
import type { VolumePlace } from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { isSerialJob } from '../bindings.ts';
import { isSameMachine } from '../machines.ts';
import { placeOf } from '../stored.ts';
import { recordsAtOrAbove, recordsBelow, writersAbove } from './bind-index.ts';
import { bindRecords, mountsRecordOf, staysWithBinds } from './stored.ts';
import { isRun } from '../../../../shared/model/services/runs.ts';
import { isKept } from '../../../../shared/model/states.ts';

/** A bind mount that has a record, or should get one. */
export type Bind = {
  readonly service: Service;
  readonly slot: number;
  readonly path: string;
  readonly readonly: boolean;
  readonly own: Stored<BindRecord> | undefined;
  /** Whether all replicas stay with the directory. */
  readonly isShared: boolean;
  /** Whether the record follows another slot's task. */
  readonly followsHolder: boolean;
};

/** The source as the task mounts it; undefined if each node or task has its own. */
export function pathOf({ source }: Mount, claimant: Claimant): string | undefined {
  const { name, scope } = volumeNameOf(source, claimant);
  return scope === 'node' || scope === 'task' ? undefined : cleanPath(name);
}

const NONE: readonly Bind[] = [];

/** The binds whose records follow this task: it is its service's only one, or its slot keeps them after scaling. */
export const bindsOf = (view: View, claimant: Claimant): readonly Bind[] =>
  allBindsOf(view, claimant).filter(({ followsHolder }) => !followsHolder);

/** Also those that the task shares with the slot that keeps them. */
export function allBindsOf(view: View, claimant: Claimant): readonly Bind[] {
  const uses = declaredTaskData(claimant).filter(({ kind }) => kind === 'directory');
  const service = uses.length === 0 ? undefined : view.services.get(claimant.serviceId);
  if (service === undefined || isRun(service.spec.annotations)) return NONE;
  const { slot } = claimant;
  const records = bindRecords.find(view, service.spec.annotations.name);
  const binds = new Map<string, Bind>();
  for (const use of uses) {
    const { key: path, scope, writes } = use;
    if (scope === 'node' || scope === 'task') continue;
    const own = records.find(({ value }) => value.path === path);
    const isShared = replicasShare(service.spec, use);
    const holds = (isShared && own === undefined) || isHolder(view, service, slot, own?.value);
    if (!holds && !isShared) continue;
    // A directory that is mounted twice is writable if either mount is.
    const readonly = !writes && binds.get(path)?.readonly !== false;
    binds.set(path, { service, slot, path, readonly, own, isShared, followsHolder: !holds });
  }
  return [...binds.values()];
}

function isHolder(view: View, service: Service, slot: number, own?: BindRecord): boolean {
  const { mode } = service.spec;
  if (mode?.case !== 'replicated') return isSerialJob(service) || own?.slot === slot;
  if (own === undefined) return mode.value.replicas <= 1n;
  if (view.tasks.bySlot(service.id, own.slot).some(isKept)) return slot === own.slot;
  return mode.value.replicas <= 1n || slot === 1;
}

/** A directory that keeps a task on one node. */
export type Tie = {
  /** The path that the task mounts. */
  readonly source: string;
  /** The recorded path, which may be a parent or a child of the source. */
  readonly path: string;
  readonly home: VolumePlace;
};

/** Where the task's directories are, if its service stays with them. */
export function tiesOf(view: View, claimant: Claimant): readonly Tie[] {
  const binds = allBindsOf(view, claimant);
  if (binds[0] === undefined || !staysWithBinds(view, binds[0].service)) return [];
  return binds.flatMap((bind) => {
    const own = bind.own?.value;
    const record =
      own === undefined || own.readonly
        ? (sharedRecordOf(view, bind) ?? siblingRecordOf(view, bind) ?? earlierRecordOf(view, bind))
        : own;
    if (record?.home === undefined || record.isPortable) return [];
    return [{ source: bind.path, path: record.path, home: record.home }];
  });
}

/** The record of another service whose data this mount reaches. Data comes before a tentative home. */
function sharedRecordOf(view: View, bind: Bind): BindRecord | undefined {
  const { annotations, task } = bind.service.spec;
  const matches = constraintTest(task.placement?.constraints ?? []);
  const isShared = (other: BindRecord): boolean => {
    if (other.service === annotations.name || other.isPortable) return false;
    const [writer, reader] = bind.readonly ? [other, bind] : [bind, other];
    // A reader of a parent directory, such as a monitor, needs no particular child.
    const overlaps =
      isWithin(reader.path, writer.path) ||
      (!reader.readonly && isWithin(writer.path, reader.path));
    if (writer.readonly || !overlaps) return false;
    const service = view.services.byName(other.service);
    if (service === undefined ? bind.readonly : bindModeOf(service.spec) === 'unpinned')
      return false;
    const node = view.nodes.get(other.home?.nodeId ?? '');
    if (node === undefined) return service !== undefined && !other.readonly;
    // A service whose constraints exclude that node has other data under the same path.
    return matches(node) && (!other.readonly || isAvailable(node));
  };
  const rank = ({ isUsed, readonly, path }: BindRecord): number =>
    4 * Number(!isUsed) + 2 * Number(readonly) + Number(path !== bind.path);
  return [...recordsAtOrAbove(view, bind.path), ...recordsBelow(view, bind.path)]
    .filter(isShared)
    .toSorted((a, b) => rank(a) - rank(b) || (a.service < b.service ? -1 : 1))[0];
}

/** A service that is yet to be placed may write to a parent of this directory and of another one. */
function siblingRecordOf(view: View, bind: Bind): BindRecord | undefined {
  if (bind.own !== undefined) return undefined;
  for (const other of writersAbove(view, bind.path)) {
    if (mountsRecordOf(view, other.id) === undefined) continue;
    const parent = bindsOf(view, claimantOfSlot(other, 1)).find(
      ({ path, readonly, own }) => !readonly && own === undefined && isWithin(bind.path, path),
    );
    const record =
      parent &&
      staysWithBinds(view, other) &&
      sharedRecordOf(view, { ...bind, path: parent.path, readonly: false });
    if (record) return record;
  }
  return undefined;
}

/** A service that gets another path stays on its node while it can, because the directory may just have been renamed. */
function earlierRecordOf(view: View, { service, readonly }: Bind): BindRecord | undefined {
  if (readonly) return undefined;
  const [last] = bindRecords
    .find(view, service.spec.annotations.name)
    .map(({ value }) => value)
    .filter(({ isUsed, isPortable }) => isUsed && !isPortable)
    .toSorted((a, b) => millisOf(b.since) - millisOf(a.since));
  const node = view.nodes.get(last?.home?.nodeId ?? '');
  const matches = constraintTest(service.spec.task.placement?.constraints ?? []);
  return node !== undefined && isAvailable(node) && matches(node) ? last : undefined;
}

/** The first record of a bind mount, with a tentative home. */
export function newBindRecord(view: View, bind: Bind, node: Node, sinceMs: number): BindRecord {
  const { service, path, slot, readonly } = bind;
  return BindRecord.create({
    service: service.spec.annotations.name,
    path,
    slot,
    readonly,
    home: placeOf(node),
    since: timestampOf(sinceMs),
    isPortable: mountsRecordOf(view, service.id)?.portablePaths.includes(path) === true,
  });
}

/** The record once this task has started; undefined if the task is older than the record's home. */
export function afterStart(view: View, bind: Bind, row: TaskRow): BindRecord | undefined {
  const node = view.nodes.get(row.nodeId);
  if (node === undefined) return undefined;
  const own = bind.own?.value ?? newBindRecord(view, bind, node, row.createdAtMs);
  const readonly = own.readonly && bind.readonly;
  const used = { ...own, slot: bind.slot, readonly, isUsed: !readonly };
  if (isSameMachine(view, own.home?.nodeId ?? '', node.id)) return used;
  if (row.createdAtMs <= millisOf(own.since)) return undefined;
  const leftOn = own.isUsed && !own.isPortable ? own.home : undefined;
  return { ...used, home: placeOf(node), since: timestampOf(row.createdAtMs), leftOn };
}

/** Once a service has data in a directory, the records of removed services add nothing about it. */
export function writeBindRecord(
  tx: Transaction,
  { own }: Pick<Bind, 'own'>,
  record: BindRecord,
  newId: () => string,
): void {
  if (own === undefined) bindRecords.create(tx, newId(), record);
  else bindRecords.update(tx, own.id, record);
  if (!record.isUsed || own?.value.isUsed === true) return;
  for (const { id, value } of bindRecords.all(tx)) {
    const isReplaced =
      value.path === record.path &&
      tx.services.byName(value.service) === undefined &&
      isSameMachine(tx, value.home?.nodeId ?? '', record.home?.nodeId ?? '');
    if (isReplaced) bindRecords.remove(tx, id);
  }
}

/** The slots that keep a directory, and so are the last to go when the service is scaled down. */
export function bindHolderSlotsOf(view: View, service: Service): readonly number[] {
  if (dataBindsOf(service.spec.task).length === 0 || !staysWithBinds(view, service)) return [];
  return bindRecords
    .find(view, service.spec.annotations.name)
    .flatMap(({ value }) => (value.isUsed && !value.isPortable ? [value.slot] : []));
}

export const hostnameOf = (view: View, { nodeId, hostname }: VolumePlace): string =>
  view.nodes.get(nodeId)?.description?.hostname ?? hostname;
