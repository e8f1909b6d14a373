/** The list of volumes that users see (VAPI8). */
import { isFileVolume } from '../../../shared/model/data/file-volumes.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { MODE_LABEL, parseMode } from '../../../shared/model/data/volumes.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { VolumeProgress } from '../../../shared/wire/gen/volume_jobs.ts';
import {
  VolumeMode,
  type VolumePlace,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import {
  NamedVolume,
  NamedVolumeStatus,
  type VolumeSize,
} from '../../../shared/wire/gen/volumes.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import {
  awaitsAfterRestore,
  backupHealthOf,
  lastPointOf,
  backupStateOf,
  backupStates,
  drillHealthOf,
  hookFailureOf,
  backedUpAt,
} from './backup-state.ts';
import { nodesOfMachine } from './machines.ts';
import type { JobReports } from './moves/job-board.ts';
import { stepJobId } from './moves/jobs.ts';
import { withCurrentReadiness } from './moves/start-checks.ts';
import { type ServiceMount, serviceMounts } from './mounts.ts';
import { mountersOf } from './operations.ts';
import { haltProgressOf } from './moves/stack-halt.ts';
import { policyModeOf, settingsOf, volumePolicies, volumeRecords } from './stored.ts';
import { backupJobId } from '../../../shared/model/backups/backups.ts';
import { isInFailedPool } from './failed-pool.ts';
import { anonymousMounts } from './node-data/kept-volumes.ts';

type SizeOf = (nodeId: string, name: string) => VolumeSize | undefined;

/** Each volume's own bytes, from the node that does the work. */
export function progressIn(
  view: View,
  reports: JobReports,
): (volume: NamedVolume) => VolumeProgress | undefined {
  const drills = backupStates.all(view).flatMap(({ value }) => value.drill?.scratch ?? []);
  const of = (place: VolumePlace | undefined, jobId: string): VolumeProgress | undefined =>
    reports.statusOf(place?.nodeId ?? '', jobId)?.progress;
  return ({ id, record }) => {
    const operation = record?.operation;
    const drill = drills.find(({ snapshots }) => snapshots.some((each) => each.recordId === id));
    const job = operation
      ? of(operation.source ?? operation.target, stepJobId(operation))
      : (of(record?.home, backupJobId(id)) ?? (drill && of(drill.place, drill.id)));
    // COMPAT(0.8): A node of that version reports only the sum of a job's volumes.
    if (job === undefined || Object.keys(job.volumes).length === 0) return job;
    return { ...job, bytes: 0, totalBytes: 0, ...job.volumes[id], volumes: {} };
  };
}

function statusOf(view: View, record: VolumeRecord, nodes: readonly Node[]): NamedVolumeStatus {
  const { home, state, unconfirmed } = record;
  if (home === undefined) return NamedVolumeStatus[unconfirmed ? 'UNCONFIRMED' : 'NEW'];
  if (nodes.length === 0) return NamedVolumeStatus.NODE_REMOVED;
  const isMissing = state === VolumeRecordState.MISSING;
  if (isMissing && !isInFailedPool(view, record)) return NamedVolumeStatus.MISSING;
  const up = nodes.filter(({ status }) => status.state !== NodeStatusState.DOWN);
  if (up.length === 0) return NamedVolumeStatus.NODE_DOWN;
  if (isMissing) return NamedVolumeStatus.POOL_FAULT;
  if (up.every(({ spec }) => spec.availability === NodeSpecAvailability.DRAIN))
    return NamedVolumeStatus.NODE_DRAINED;
  if (unconfirmed !== undefined) return NamedVolumeStatus.UNCONFIRMED;
  return state === VolumeRecordState.NEW ? NamedVolumeStatus.NEW : NamedVolumeStatus.READY;
}

/** A node needs a moment to report a volume that is new there. */
const REPORT_MS = 60_000;

/** A record learns of a deletion only from a task that cannot start, but its node reports it at once. */
export function reportedStatus(
  { status, record, name, nodeIds }: NamedVolume,
  lacks: (nodeId: string, name: string) => boolean,
  nowMs: number,
): NamedVolumeStatus {
  const isSettled =
    status === NamedVolumeStatus.READY &&
    // Its node creates it whenever it is needed.
    !isFileVolume(name) &&
    record?.operation === undefined &&
    nowMs - millisOf(record?.since) > REPORT_MS;
  return isSettled && nodeIds.every((id) => lacks(id, name)) ? NamedVolumeStatus.MISSING : status;
}

function writtenModeOf(
  view: View,
  name: string,
  source: string,
  mounts: readonly ServiceMount[],
): VolumeMode {
  const labelled = mounts.map(({ mount }) => parseMode(mount.volumeOptions?.labels[MODE_LABEL]));
  return (
    policyModeOf(view, name, source) ??
    labelled.find((mode) => mode !== undefined) ??
    VolumeMode.UNSET
  );
}

function backupErrorOf(view: View, stored: Stored<VolumeRecord>): string {
  const state = awaitsAfterRestore(view, stored) ? backupStateOf(view, stored.id) : undefined;
  const ofHook = state && hookFailureOf(state);
  if (ofHook !== undefined) return `the after_restore command has failed: ${ofHook.error}`;
  return backupHealthOf(view, stored)?.failure?.error ?? '';
}

function tracked(
  view: View,
  stored: Stored<VolumeRecord>,
  mounts: readonly ServiceMount[],
  sizeOf: SizeOf,
): Omit<NamedVolume, 'anonymousMount'> {
  const { id, value: record } = stored;
  const { name, source, mode, home } = record;
  const nodes = nodesOfMachine(view, home?.nodeId ?? '');
  const drills = drillHealthOf(view, stored);
  return {
    id,
    name,
    record: withCurrentReadiness(view, stored),
    mode,
    writtenMode: writtenModeOf(view, name, source, mounts),
    status: statusOf(view, record, nodes),
    hostname: view.nodes.get(home?.nodeId ?? '')?.description?.hostname ?? home?.hostname ?? '',
    usedBy: mountersOf(view, stored, mounts),
    size: nodes.map((node) => sizeOf(node.id, name)).find((size) => size !== undefined),
    nodeIds: nodes.map((node) => node.id),
    settings: settingsOf(view, record),
    progress: haltProgressOf(view, record),
    backupAt: backedUpAt(view, stored),
    backupPoint: lastPointOf(view, id),
    backupError: backupErrorOf(view, stored),
    restoreProof: drills.proof,
    drillError: drills.failure?.error ?? '',
    protectionWarnings: [],
    split: undefined,
    captures: undefined,
    isPooled: false,
  };
}

function untracked(view: View, name: string, mounts: readonly ServiceMount[]): NamedVolume {
  const writtenMode = writtenModeOf(view, name, mounts[0]?.mount.source ?? name, mounts);
  const isPerNode =
    writtenMode === VolumeMode.UNSET ||
    writtenMode === VolumeMode.PER_NODE ||
    mounts.some(({ isNamedPerNode }) => isNamedPerNode);
  return NamedVolume.create({
    name,
    mode: isPerNode ? VolumeMode.PER_NODE : writtenMode,
    writtenMode,
    settings: settingsOf(view, { name, source: mounts[0]?.mount.source ?? name }),
    status: isPerNode ? NamedVolumeStatus.UNTRACKED : NamedVolumeStatus.NEW,
    usedBy: [...new Set(mounts.map(({ service }) => service.spec.annotations.name))].toSorted(),
  });
}

/** Every record, then the names that are only mounted, then the policies that nothing uses yet. */
export function listVolumes(view: View, sizeOf: SizeOf): readonly NamedVolume[] {
  const mounts = serviceMounts(view);
  const records = volumeRecords.all(view);
  const anonymous = anonymousMounts(view);
  const recorded = new Set(records.map(({ value }) => value.name));
  const used = new Set([
    ...records.flatMap(({ value }) => [value.name, value.source]),
    ...[...mounts.values()].flat().flatMap(({ name, mount }) => [name, mount.source]),
  ]);
  const policies = volumePolicies
    .all(view)
    .flatMap(({ value }) => (value.coverage ? [] : value.name));
  const others = [
    ...[...mounts.keys()].filter((name) => !recorded.has(name)),
    ...policies.filter((name) => !used.has(name)),
  ];
  return [
    ...records.map((stored) => ({
      ...tracked(view, stored, mounts.get(stored.value.name) ?? [], sizeOf),
      anonymousMount: anonymous.get(stored.value.name),
    })),
    ...others.map((name) => untracked(view, name, mounts.get(name) ?? [])),
  ];
}
