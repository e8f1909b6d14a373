/** Keeps a volume on a node whose daemon or Docker is away, for as long as its writers run there (LEASE18, LEASE20). */
import type { Writer } from '../../../../shared/host/peers/lease-renewal.ts';
import { leaseOf } from '../../../../shared/model/data/volume-failover.ts';
import { isRestarting, mayStillRunTasks } from '../../../../shared/model/nodes/node-status.ts';
import { isAlive, isReady } from '../../../../shared/model/states.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import {
  type VolumeLease,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from '../../../workloads/volumes/bindings.ts';
import { groupOf, type Volume, writersOn } from '../../../workloads/volumes/moves/groups.ts';
import type { Context } from './context.ts';

/** The volume's home, unless its writers are known to have ended or to have lost their data. */
function workingHomeOf(view: View, { home, state }: VolumeRecord): Node | undefined {
  const node = view.nodes.get(home?.nodeId ?? '');
  if (node === undefined || state === VolumeRecordState.MISSING) return undefined;
  return mayStillRunTasks(node) || isAlive(node) ? node : undefined;
}

const writersOf = (view: View, nodeId: string, volume: string): readonly Writer[] =>
  writersOn(view, nodeId, volume).flatMap((row) => {
    const container = row.status().runtimeStatus?.value;
    const { mount } = bindingsOf(view, claimantOf(row)).find(({ name }) => name === volume) ?? {};
    return container ? { ...container, volume, target: mount?.target ?? '' } : [];
  });

/** Starts a renewal if one is due. */
export function renewForWriters(
  { view, log, leases, leaseOffer }: Context,
  { id, value: record }: Volume,
  lease: VolumeLease,
): void {
  const node = workingHomeOf(view, record);
  if (node === undefined || leaseOffer === undefined) return;
  leases
    ?.renewWithoutDaemon(id, lease, isReady(node), () =>
      writersOf(view, node.id, record.name).map((writer) => leaseOffer(node, writer)),
    )
    .catch((error: unknown) =>
      log.warn({ error, volume: record.name }, "cannot renew a lease without its node's daemon"),
    );
}

/** Whether the volume's home is down or restarting, and a writer of the volume's group is known to run there. */
export function hasRunningWriter({ view, leases }: Context, volume: Volume): boolean {
  const node = workingHomeOf(view, volume.value);
  if (node === undefined || !(mayStillRunTasks(node) || isRestarting(node))) return false;
  return groupOf(view, volume).some(({ id, value }) => {
    const lease = leaseOf(value);
    return lease?.homeId === node.id && leases?.ledger?.hasRunningWriter(id, lease) === true;
  });
}
