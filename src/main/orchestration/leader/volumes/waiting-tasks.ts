/** The pins of the tasks that wait for a node, kept current with the committed state. */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import {
  GROUP_RESERVATIONS_LABEL,
  groupNameOf,
  needsOneHost,
} from '../../../../shared/model/data/data-groups.ts';
import { staysOnWatchedHost } from '../../../../shared/model/data/host-watchers.ts';
import { dataBindsOf } from '../../../../shared/model/data/node-data.ts';
import { volumeNameOf } from '../../../../shared/model/data/volume-names.ts';
import { localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change, Store, TaskChange, Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { claimantOf } from '../../../workloads/volumes/bindings.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import {
  bindRecords,
  serviceMountsRecords,
  mountsRecordOf,
} from '../../../workloads/volumes/node-data/stored.ts';
import { removedData } from '../../../workloads/volumes/removed-data.ts';
import { volumePolicies, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { hasAnonymousVolumes } from './anonymous.ts';
import { type CanTake, copiedVolumeOf } from './stack-pin.ts';
import { restartNodeOf } from './restarts.ts';
import { taskPinOf } from './task-pin.ts';
import { NO_PIN, type Pin } from './pin.ts';
import { writesSharableData } from '../../../../shared/model/data/data.ts';
import type { VolumeInventory } from '../../../workloads/volumes/inventory.ts';
import { containerLabelsOf, joinsOf } from '../../../../shared/model/tasks/host-access.ts';
import { claimSources } from './source-pin.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { anonymousRecords } from '../../../workloads/volumes/node-data/anonymous-records.ts';
import { keptAddressesOf } from '../../../workloads/volumes/node-data/kept-addresses.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import { stacksConcerned } from './concerned.ts';
import { onlyAddsAddresses } from '../allocation/address-changes.ts';

type Model = Pick<TaskRow, 'serviceId' | 'shared'>;

type Waiting = {
  readonly serviceId: string;
  /** The names of its volumes, expanded and as written. */
  readonly names: readonly string[];
  /** Of paths on the host, or of files that its node keeps. */
  readonly hasBinds: boolean;
  /** Whether the tasks of other services decide its node. */
  readonly followsTasks: boolean;
  pin: Pin;
};

export class WaitingTasks {
  readonly #store: Store;
  readonly #inventory: VolumeInventory;
  readonly #canTake: CanTake | undefined;
  readonly #tasks = new Map<string, Waiting>();

  constructor(store: Store, inventory: VolumeInventory, canTake?: CanTake) {
    this.#canTake = canTake;
    this.#inventory = inventory;
    this.#store = store;
  }

  /** Starts to track a task that waits for a node, if it has data on one. */
  add(row: TaskRow): Pin {
    const isRestart = (view: View): boolean => restartNodeOf(view, row) !== undefined;
    if (!this.mayBePinned(row) && !this.#store.view(isRestart)) return NO_PIN;
    const { spec } = row.shared();
    const mounts = localVolumesOf(spec);
    const files = keptVersionsOf(spec);
    const hasBinds = dataBindsOf(spec).length + files.length > 0;
    const followsTasks = this.#followsTasks(row) || files.length > 0;
    const claimant = claimantOf(row);
    const names = mounts.flatMap(({ source }) => [source, volumeNameOf(source, claimant).name]);
    const pin = this.#store.view((view) => this.#pinOf(view, row));
    this.#tasks.set(row.id, { serviceId: row.serviceId, names, hasBinds, followsTasks, pin });
    return pin;
  }

  /** Whether data or other tasks can decide the task's node. */
  mayBePinned(task: Model): boolean {
    const { spec } = task.shared();
    return (
      localVolumesOf(spec).length + keptVersionsOf(spec).length + dataBindsOf(spec).length > 0 ||
      this.#followsTasks(task) ||
      writesSharableData(spec) ||
      this.#followsPredecessor(task)
    );
  }

  /** False if the task's bind sources, its kept files or other tasks now lead to another node. Otherwise records the node for the sources. */
  claim(tx: Transaction, row: TaskRow, node: Node, newId: () => string): boolean {
    const { hasBinds = false, followsTasks = false } = this.#tasks.get(row.id) ?? {};
    if (!hasBinds && !followsTasks) return true;
    const pin = this.#pinOf(tx, row);
    if (pin.homes?.includes(node.id) === false) return false;
    if (!hasBinds) return true;
    return claimSources(tx, this.#inventory.paths, { row, node, pin: taskPinOf(tx, row) }, newId);
  }

  #pinOf(view: View, row: TaskRow): Pin {
    return taskPinOf(view, row, this.#inventory, { canTake: this.#canTake });
  }

  /** A task may be older than its service's group. */
  #followsTasks(row: Model): boolean {
    const { spec } = row.shared();
    if (joinsOf(containerLabelsOf(spec)).length > 0) return true;
    return this.#store.view((view) => {
      const service = view.services.get(row.serviceId);
      if (service === undefined) return false;
      const isCopied =
        localVolumesOf(spec).length > 0 && copiedVolumeOf(view, service) !== undefined;
      const needsRoom = GROUP_RESERVATIONS_LABEL in service.spec.annotations.labels;
      return isCopied || needsRoom || needsOneHost(service.spec);
    });
  }

  #followsPredecessor({ serviceId }: Model): boolean {
    if (serviceId === '') return false;
    return this.#store.view((view) => {
      const service = view.services.get(serviceId);
      return (
        service !== undefined &&
        (hasAnonymousVolumes(view, service) ||
          staysOnWatchedHost(service.spec) ||
          keptAddressesOf(view, serviceId).length > 0)
      );
    });
  }

  /** Stops tracking a task that no longer waits for a node. */
  note({ action, object: row }: TaskChange): void {
    if (this.#tasks.size === 0) return;
    const waits = row.state <= TaskState.PENDING && row.desiredState <= TaskState.COMPLETE;
    if (action === 'remove' || !waits) this.#tasks.delete(row.id);
  }

  /** Undefined for a task without data on a node. */
  pinOf(taskId: string): Pin | undefined {
    return this.#tasks.size === 0 ? undefined : this.#tasks.get(taskId)?.pin;
  }

  /** Calls `changed` for each task whose pin these changes have altered. `all` is for a change outside the store. */
  refresh(changes: readonly Change[] | 'all', changed: (row: TaskRow) => void): void {
    if (this.#tasks.size === 0) return;
    const names = new Set<string>();
    const services = new Set<string>();
    let hasNodes = changes === 'all';
    let hasBindRecords = false;
    let hasTasks = false;
    for (const change of changes === 'all' ? [] : changes) {
      if (change.kind === 'task') hasTasks = true;
      if (change.kind === 'node' && !onlyAddsAddresses(change)) hasNodes = true;
      if (change.kind === 'service') services.add(change.object.id);
      if ((bindRecords.of(change) ?? serviceMountsRecords.of(change)) !== undefined)
        hasBindRecords = true;
      const kept = anonymousRecords.of(change) ?? serviceMountsRecords.of(change);
      if (kept !== undefined) services.add(kept.value.serviceId);
      const stored =
        volumeRecords.of(change) ?? volumePolicies.of(change) ?? removedData.of(change);
      if (stored !== undefined) names.add(stored.value.name);
    }
    const isOfTasks = !hasNodes && !hasBindRecords && names.size + services.size === 0;
    if (isOfTasks && !(hasTasks && this.#tasks.values().some(({ followsTasks }) => followsTasks)))
      return;
    this.#store.view((view) => {
      const hasRecord = (name: string): boolean => volumeRecords.find(view, name).length > 0;
      const stacks = changes === 'all' ? changes : stacksConcerned(view, changes);
      const isGroupConcerned = (service: Service | undefined): boolean =>
        service !== undefined &&
        groupNameOf(service.spec) !== undefined &&
        (stacks === 'all' || stacks.has(stackOf(service)));
      for (const [id, waiting] of this.#tasks) {
        if (isOfTasks && !waiting.followsTasks) continue;
        const isConcerned =
          changes === 'all' ||
          waiting.followsTasks ||
          (hasNodes && waiting.pin.homes !== undefined) ||
          isGroupConcerned(view.services.get(waiting.serviceId)) ||
          (hasNodes && waiting.names.some(hasRecord)) ||
          (waiting.hasBinds && (hasNodes || hasBindRecords || services.size > 0)) ||
          services.has(waiting.serviceId) ||
          (mountsRecordOf(view, waiting.serviceId)?.writtenTargets.length ?? 0) > 0 ||
          waiting.names.some((name) => names.has(name));
        const row = isConcerned ? view.tasks.get(id) : undefined;
        const pin = row && this.#pinOf(view, row);
        if (row === undefined || pin === undefined || deepEqual(pin, waiting.pin)) continue;
        waiting.pin = pin;
        changed(row);
      }
    });
  }
}
