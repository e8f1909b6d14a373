/**
 * The slots that return to their node after a patch, because their clients know only that node's address (PAT20).
 * The drain records them, and the assignment of a slot's next task deletes its entry.
 */
import { isLiveReplica } from '../../../../shared/model/states.ts';
import type { KeptAddress } from '../../../../shared/wire/gen/mounts.ts';
import type { TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import { PortConfigPublishMode } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { mountsRecordOf, serviceMountsRecords, updateMountsRecord } from './stored.ts';

type NewId = () => string;

export const usesHostNetwork = (view: View, { networks }: TaskSpec): boolean =>
  networks.some(({ target }) => view.networks.get(target)?.spec.annotations.name === 'host');

/** Whether a replica is reached at its node's address. A port that the engine chooses changes with each task anyway. */
export const hasNodeAddress = (view: View, row: TaskRow): boolean =>
  row.slot > 0 &&
  isLiveReplica(row) &&
  (usesHostNetwork(view, row.shared().spec) ||
    (row.endpoint()?.ports ?? []).some(
      (port) => port.publishMode === PortConfigPublishMode.HOST && port.publishedPort > 0,
    ));

export const keptAddressesOf = (view: View, serviceId: string): readonly KeptAddress[] =>
  mountsRecordOf(view, serviceId)?.keptAddresses ?? [];

export function keepAddressesOn(tx: Transaction, nodeId: string, newId: NewId): void {
  for (const { serviceId, slot } of tx.tasks
    .byNode(nodeId)
    .filter((row) => hasNodeAddress(tx, row))) {
    const others = keptAddressesOf(tx, serviceId).filter((each) => each.slot !== slot);
    updateMountsRecord(tx, serviceId, { keptAddresses: [...others, { slot, nodeId }] }, newId);
  }
}

export function releaseAddressesOn(tx: Transaction, nodeId: string, newId: NewId): void {
  for (const { value } of serviceMountsRecords.all(tx)) {
    const keptAddresses = value.keptAddresses.filter((each) => each.nodeId !== nodeId);
    updateMountsRecord(tx, value.serviceId, { keptAddresses }, newId);
  }
}

export function releaseAddress(tx: Transaction, { serviceId, slot }: TaskRow, newId: NewId): void {
  const keptAddresses = keptAddressesOf(tx, serviceId).filter((each) => each.slot !== slot);
  updateMountsRecord(tx, serviceId, { keptAddresses }, newId);
}
