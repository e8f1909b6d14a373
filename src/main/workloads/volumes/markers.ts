/** Corrects records by the markers that nodes report beside their volumes' data (VAPI10, VAPI28). */
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import { type VolumeRecord, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import { isSameMachine } from './machines.ts';
import { stopElsewhere } from './operations.ts';
import { placeOf, rehomed, volumeRecords } from './stored.ts';

/** Whether the node was removed or has left the cluster. A node that is only down may come back. */
export const isGone = (node: Node | undefined): boolean =>
  node === undefined ||
  (node.status.state === NodeStatusState.DOWN && node.status.message === NODE_MESSAGE.departed);

/** A loose volume keeps its epoch when it moves, so a former home has the same marker on older data. */
function isFormerHome({ home, formerHomes }: VolumeRecord, node: Node): boolean {
  const { hostname } = placeOf(node);
  return formerHomes.some(
    (former) =>
      former.nodeId === node.id || (former.hostname === hostname && hostname !== home?.hostname),
  );
}

/** Makes this node the home of each record whose current data its markers prove it to have, and stops its tasks elsewhere. */
export function believeMarkers(
  tx: Transaction,
  nodeId: string,
  volumes: Iterable<ReportedVolume>,
  nowMs: number,
): void {
  const node = tx.nodes.get(nodeId);
  if (node === undefined || isGone(node)) return;
  for (const { name, recordId, epoch } of volumes) {
    const record = volumeRecords.get(tx, recordId)?.value;
    if (record?.name !== name || epoch < record.epoch) continue;
    const { home } = record;
    const hasRejoined =
      home !== undefined && isGone(tx.nodes.get(home.nodeId)) && !isFormerHome(record, node);
    // A restored record may be from before the volume's first use.
    const isNewer =
      epoch > record.epoch ||
      (record.unconfirmed !== undefined && record.state === VolumeRecordState.NEW);
    if (!isNewer && !hasRejoined) continue;
    const stoppedOn = isNewer ? stopElsewhere(tx, record, nodeId) : [];
    // While the place is unconfirmed, only a task that has run all along can have used the older data.
    const wasUsed =
      record.unconfirmed === undefined ||
      stoppedOn.some((id) => tx.nodes.get(id)?.status.state === NodeStatusState.READY);
    const isSplit = isNewer && wasUsed && !isSameMachine(tx, nodeId, home?.nodeId ?? '');
    volumeRecords.update(tx, recordId, {
      ...rehomed(record, placeOf(node), nowMs),
      epoch,
      state: VolumeRecordState.BOUND,
      // The operation that a restored cluster has called off had succeeded.
      outcome: isNewer ? undefined : record.outcome,
      superseded: isSplit ? home : record.superseded,
    });
  }
}
