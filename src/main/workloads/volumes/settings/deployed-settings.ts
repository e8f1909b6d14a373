/**
 * Records which of a volume's settings a deploy has made, and removes them when the files drop them (VAPI86).
 * A release cannot say that: it has no volume settings, old ones are deleted, and it knows nothing of later commands.
 */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import { keepsReplicasApart } from '../../../../shared/model/data/data-sharing.ts';
import { MODE_LABEL, SETTINGS_PARTS } from '../../../../shared/model/data/volumes.ts';
import { failedPrecondition } from '../../../../shared/rpc/refusals.ts';
import type { ServiceSpec } from '../../../../shared/wire/gen/specs.ts';
import { VolumeMode, type VolumePolicy } from '../../../../shared/wire/gen/volume_records.ts';
import type { SetVolumeModeResponse } from '../../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import type { VolumeInventory } from '../inventory.ts';
import { nodesOfMachine } from '../machines.ts';
import { serviceMounts } from '../mounts.ts';
import { countMachines } from '../node-data/find-sources.ts';
import { planMode, refuseScattered, setMode } from '../operations.ts';
import { placeOf, volumePolicies, volumeRecords } from '../stored.ts';

const { UNSET, FOLLOW, LOOSE, PER_NODE } = VolumeMode;

/** Changes the policy if there is one, and removes it once it says nothing. */
function rewrite(
  tx: Transaction,
  name: string,
  change: (policy: VolumePolicy) => Partial<VolumePolicy>,
): void {
  for (const { id, value } of volumePolicies.find(tx, name)) {
    const next = { ...value, ...change(value) };
    const isEmpty = next.mode === UNSET && next.settings === undefined && next.holders.length === 0;
    if (isEmpty) volumePolicies.remove(tx, id);
    else volumePolicies.update(tx, id, next);
  }
}

/** @param stack empty if no deploy stands behind these settings any more */
export function recordAuthor(
  tx: Transaction,
  name: string,
  keys: readonly string[],
  stack: string,
): void {
  rewrite(tx, name, ({ deployedBy }) => {
    const others = Object.entries(deployedBy).filter(([key]) => !keys.includes(key));
    const known = keys.filter((key) => key === 'mode' || Object.hasOwn(SETTINGS_PARTS, key));
    const own = stack === '' ? [] : known.map((key) => [key, stack] as const);
    return { deployedBy: Object.fromEntries([...others, ...own]) };
  });
}

export function dropSettings(tx: Transaction, name: string, parts: readonly string[]): void {
  const dropped = Object.entries(SETTINGS_PARTS).filter(([part]) => parts.includes(part));
  rewrite(tx, name, ({ settings }) => {
    const rest = settings && {
      ...settings,
      ...Object.fromEntries(dropped.map(([, field]) => [field, undefined])),
    };
    return { settings: (rest?.backup ?? rest?.copies ?? rest?.maxPause) && rest };
  });
  recordAuthor(tx, name, parts, '');
}

const hasRecords = (view: View, name: string): boolean =>
  volumeRecords.all(view).some(({ value }) => value.name === name || value.source === name);

/** The services whose tasks all write to one volume of this name, unless a mode says otherwise. */
const sharingWriters = (view: View, name: string): readonly ServiceSpec[] =>
  (serviceMounts(view).get(name) ?? [])
    .filter(({ mount }) => !mount.readonly && !mount.volumeOptions?.labels[MODE_LABEL])
    .map(({ service }) => service.spec)
    .filter((spec) => hasComposeDefaults(spec.annotations) && !keepsReplicasApart(spec));

/** What `dropMode` would do. @throws RpcError if it would be refused */
export function planDroppedMode(
  view: View,
  inventory: VolumeInventory,
  name: string,
): SetVolumeModeResponse {
  const previous = volumePolicies.find(view, name)[0]?.value.mode ?? UNSET;
  if (previous === LOOSE && hasRecords(view, name)) planMode(view, name, FOLLOW);
  const writers = previous === PER_NODE ? sharingWriters(view, name) : [];
  const services = writers.map(({ annotations }) => annotations.name);
  refuseScattered(view, services, name, FOLLOW);
  // The leader gives no record to the volume of replicas that already run, so it would stay per-node.
  const scaled = writers.find(
    ({ mode }) => mode?.case === 'replicated' && mode.value.replicas > 1n,
  );
  if (scaled !== undefined)
    throw failedPrecondition(
      `cannot remove mode per-node from volume ${name}: service ${scaled.annotations.name} has several replicas. Scale it down to one first, or set "mode: follow"`,
    );
  // A volume that was empty when its node last measured it may have been written since.
  const holders = writers.length === 0 ? [] : inventory.holders(name);
  const nodes = holders.flatMap(({ nodeId, isLocal }) =>
    isLocal ? nodesOfMachine(view, nodeId) : [],
  );
  const rivals = countMachines(nodes) > 1 ? nodes.map((node) => placeOf(node).hostname) : [];
  return { changed: previous !== UNSET, previous, rivalHostnames: rivals.toSorted() };
}

/** Records become `follow`. A volume without one gets its default when the leader next looks at its tasks. */
export function dropMode(tx: Transaction, name: string, newId: () => string): void {
  if (hasRecords(tx, name)) setMode(tx, name, FOLLOW, newId);
  rewrite(tx, name, () => ({ mode: UNSET, isChosen: false }));
  recordAuthor(tx, name, ['mode'], '');
}
