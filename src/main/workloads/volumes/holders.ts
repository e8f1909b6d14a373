/**
 * The nodes that have a volume for which no record names a home (VOL13 to VOL15). They are stored in the volume's
 * policy, because a new leader gets no report from a node that is down.
 */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { GROUP_LABEL } from '../../../shared/model/data/data-groups.ts';
import { type Claimant, claimantOfSlot } from '../../../shared/model/data/data.ts';
import { originOf } from '../../../shared/model/data/sent-archives.ts';
import { volumeNameOf } from '../../../shared/model/data/volume-names.ts';
import { MODE_LABEL, parseMode } from '../../../shared/model/data/volumes.ts';
import {
  VolumeMode,
  type VolumePlace,
  type VolumePolicy,
} from '../../../shared/wire/gen/volume_records.ts';
import type { ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Transaction } from '../../cluster/store/transaction.ts';
import type { View } from '../../cluster/store/view.ts';
import { type Binding, bindingsOf, canShare, replicatedServiceOf } from './bindings.ts';
import type { VolumeHolder, VolumeInventory } from './inventory.ts';
import { isSameMachine } from './machines.ts';
import { serviceMounts } from './mounts.ts';
import { volumeMountsOf } from './node-data/kept-volumes.ts';
import { placeOf, policyModeOf, updatePolicy, volumePolicies, volumeRecords } from './stored.ts';

const { PER_NODE } = VolumeMode;

/** A mount whose volume may exist on nodes although it has no record. */
export type Unrecorded = Pick<Binding, 'mount' | 'name' | 'written' | 'holder'> & {
  /** False if the task has a volume of its own on any node, unless the volume has driver options. */
  readonly needsPlainData: boolean;
  /** The stored nodes that count for this mount. */
  readonly holders: readonly VolumePlace[];
  /** Whether the volume had driver options on those nodes, and is gone from all of them. */
  readonly isDeleted: boolean;
};

const storedPolicy = (view: View, name: string): VolumePolicy | undefined =>
  volumePolicies.find(view, name)[0]?.value;

/** The nodes on which the volume was made with driver options that no mount names. */
export function handMadeOn(view: View, name: string): readonly VolumePlace[] {
  const policy = storedPolicy(view, name);
  return policy?.mode === PER_NODE ? policy.holders : [];
}

export function unrecordedOf(view: View, claimant: Claimant): readonly Unrecorded[] {
  const mounts = volumeMountsOf(view, claimant);
  if (mounts.length === 0 || replicatedServiceOf(view, claimant) === undefined) return [];
  const bindings = bindingsOf(view, claimant);
  const isInGroup = GROUP_LABEL in claimant.serviceAnnotations.labels;
  return mounts.flatMap((mount): Unrecorded | [] => {
    const { name, scope } = volumeNameOf(mount.source, claimant);
    if (scope === 'node' || scope === 'task') return [];
    // Any node can fill a sent directory that is only read.
    if (mount.readonly && !isInGroup && originOf(mount) !== undefined) return [];
    const binding = bindings.find((each) => each.name === name);
    const policy = storedPolicy(view, name);
    const holders = policy?.holders ?? [];
    if (binding !== undefined)
      return binding.record || binding.mount !== mount
        ? []
        : { ...binding, needsPlainData: true, holders, isDeleted: false };
    const label = parseMode(mount.volumeOptions?.labels[MODE_LABEL]);
    const isMarked = policy?.mode === PER_NODE && !policy.isChosen;
    const written = isMarked ? label : (policyModeOf(view, name, mount.source) ?? label);
    if (written === PER_NODE) return [];
    if (volumeRecords.find(view, name).some(({ value }) => canShare(view, value, claimant.spec)))
      return [];
    const needsPlainData = mount.readonly && !isMarked;
    const counted = needsPlainData || isMarked ? holders : [];
    const isDeleted = isMarked && policy.isDeleted;
    const holder = claimant.slot;
    return { mount, name, written, holder, needsPlainData, holders: counted, isDeleted };
  });
}

/** A volume of the task whose stored nodes do not include this host. */
export const volumeLackedBy = (
  view: View,
  task: Claimant,
  nodeId: string,
): Unrecorded | undefined =>
  unrecordedOf(view, task).find(
    ({ holders }) =>
      holders.length > 0 && !holders.some((each) => isSameMachine(view, each.nodeId, nodeId)),
  );

/** Leaves out the namesakes that an engine has created for a task on the wrong node. */
export function withoutNamesakes(holders: readonly VolumeHolder[]): readonly VolumeHolder[] {
  const withOptions = holders.filter(({ isLocal }) => !isLocal);
  const withFiles = holders.filter(({ isEmpty }) => !isEmpty);
  return [withOptions, withFiles].find(({ length }) => length > 0) ?? holders;
}

/** What the reports change in the volume's policy, if anything. */
function nextHolders(
  view: View,
  inventory: VolumeInventory,
  name: string,
): Partial<VolumePolicy> | undefined {
  const { mode, holders: stored = [], isDeleted = false } = storedPolicy(view, name) ?? {};
  const reported = withoutNamesakes(inventory.holders(name));
  const hasOptions = reported.some(({ isLocal }) => !isLocal);
  const silent = stored.filter(({ nodeId }) => inventory.hasReported?.(nodeId) === false);
  const found = reported
    .filter(({ isEmpty }) => hasOptions || (mode !== PER_NODE && !(isEmpty && silent.length > 0)))
    .flatMap(({ nodeId }) => view.nodes.get(nodeId) ?? [])
    .map(placeOf);
  // The last nodes stay listed, so that no task gets a plain volume in place of the one with options.
  if (mode === PER_NODE && !hasOptions && stored.length > 0 && (isDeleted || silent.length === 0))
    return isDeleted ? undefined : { isDeleted: true };
  // A removed node stays listed if it is the last one, so that no task starts without the data.
  const kept = (isDeleted ? [] : silent).filter(
    ({ nodeId }) => found.length === 0 || view.nodes.get(nodeId),
  );
  const holders = [...found, ...kept].toSorted((a, b) => a.nodeId.localeCompare(b.nodeId));
  const marks = hasOptions && mode !== PER_NODE;
  if (marks) return { holders, mode: PER_NODE, isChosen: false, isDeleted: false };
  return deepEqual(holders, stored) && !isDeleted ? undefined : { holders, isDeleted: false };
}

/** For a volume whose mode no user has set. With driver options, it also gets the mode `per-node`. */
export function storeHolders(
  tx: Transaction,
  inventory: VolumeInventory,
  name: string,
  newId: () => string,
): void {
  const change = nextHolders(tx, inventory, name);
  if (change !== undefined) updatePolicy(tx, name, change, newId);
}

/** The volumes whose stored holders a report has outdated, or whose tasks an earlier version or a Docker Engine has placed without storing any. */
export function namesWithNewHolders(
  view: View,
  inventory: VolumeInventory,
  report: readonly ReportedVolume[],
): readonly string[] {
  const listed = volumePolicies
    .all(view)
    .flatMap(({ value }) => (value.holders.length > 0 ? value.name : []));
  const withOptions = report.flatMap(({ name, isLocal }) => (isLocal ? [] : name));
  const mounts = withOptions.length > 0 ? serviceMounts(view) : undefined;
  const isMounted = (name: string): boolean =>
    (mounts?.get(name) ?? [])
      .flatMap(({ service }) => unrecordedOf(view, claimantOfSlot(service, 1)))
      .some((each) => each.name === name && each.written === undefined);
  return [...new Set([...listed, ...withOptions.filter(isMounted)])].filter(
    (name) =>
      volumeRecords.find(view, name).length === 0 &&
      nextHolders(view, inventory, name) !== undefined,
  );
}
