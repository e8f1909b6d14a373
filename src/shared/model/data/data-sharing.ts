/** Which tasks share data, and which of them may write to it at the same time (DATA1 to DATA3). */
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import {
  PortConfigPublishMode,
  type UpdateConfig,
  UpdateConfigUpdateOrder,
} from '../../wire/gen/types.ts';
import { VolumeMode } from '../../wire/gen/volume_records.ts';
import { groupNameOf } from './data-groups.ts';
import { claimantOfSlot, type DataUse, isSameData, declaredSpecData } from './data.ts';
import type { KeptFile } from './mount-labels.ts';
import { bindModeOf } from './node-data.ts';
import { preferenceOf } from '../placement/preferences.ts';
import { isStopped } from '../stopped.ts';
import { hasPrivateLog } from './sqlite.ts';
import { isSticky, MODE_LABEL, parseMode } from './volumes.ts';
import { LABELS } from '../labels/table.ts';

/** The service label that gives local data Compose's meaning: all tasks that mount it see the same files. */
export const DATA_LABEL = LABELS.data.key;
export const SHARED = 'shared';

export const sharesData = ({ annotations }: ServiceSpec): boolean =>
  annotations.labels[DATA_LABEL] === SHARED;

/** The service label that extends this to all its writable single files. Without it, only state files are shared. */
export const FILES_LABEL = LABELS.sharedFiles.key;

/** How many tasks the service runs at a time; Infinity for one on each node. */
export function concurrencyOf({ mode }: ServiceSpec): number {
  if (mode?.case === 'replicated') return Number(mode.value.replicas);
  if (mode?.case !== 'replicatedJob') return Infinity;
  const { maxConcurrent, totalCompletions } = mode.value;
  return Math.min(Number(maxConcurrent) || Infinity, Number(totalCompletions) || 1);
}

/** Whether the spec asks for tasks on several nodes. */
export function keepsReplicasApart(spec: ServiceSpec): boolean {
  const tasks = concurrencyOf(spec);
  if (tasks <= 1) return false;
  const { maxReplicas = 0, preferences = [] } = spec.task.placement ?? {};
  return (
    tasks === Infinity ||
    (maxReplicas > 0 && maxReplicas < tasks) ||
    preferences.some(
      ({ preference }) => preferenceOf(preference?.value.spreadDescriptor ?? '')?.by === 'label',
    ) ||
    (spec.endpoint?.ports ?? []).some(
      (port) => port.publishMode === PortConfigPublishMode.HOST && port.publishedPort !== 0,
    )
  );
}

/** Whether the service lets a sent file keep all its tasks on one node. */
export const canStayWithFiles = (spec: ServiceSpec): boolean =>
  bindModeOf(spec) !== 'unpinned' && !keepsReplicasApart(spec);

/** Whether the service's tasks run on one node with all others that mount the file (BIND30). */
export const sharesFile = (spec: ServiceSpec, { isState }: KeptFile): boolean =>
  (isState || (FILES_LABEL in spec.annotations.labels && sharesData(spec))) &&
  canStayWithFiles(spec);

/**
 * Whether all of a service's tasks see the same files through this mount (DATA3).
 * @param policy the mode that a file or `volume update` has set for the volume
 */
export function replicasShare(spec: ServiceSpec, use: DataUse, policy?: VolumeMode): boolean {
  if (use.scope !== 'service') return false;
  // Data that no service writes to may have been put on every node.
  const changes = use.writes || groupNameOf(spec) !== undefined;
  const byDefault = sharesData(spec) && changes && !keepsReplicasApart(spec);
  switch (use.kind) {
    case 'volume': {
      const mode = policy ?? parseMode(use.mount?.volumeOptions?.labels[MODE_LABEL]);
      if (mode === VolumeMode.PER_NODE) return false;
      return isSticky(mode) ? concurrencyOf(spec) < Infinity : byDefault;
    }
    case 'directory':
      return byDefault && bindModeOf(spec) !== 'unpinned';
    case 'file':
      return use.file !== undefined && sharesFile(spec, use.file);
    case 'remote':
      return true;
    case 'anonymous':
      break;
  }
  return false;
}

/** Whether the service's own replicas already write to this data side by side (DATA2). */
export const hasSeveralWriters = (spec: ServiceSpec, use: DataUse, policy?: VolumeMode): boolean =>
  concurrencyOf(spec) > 1 && replicasShare(spec, use, policy);

export const asksForOverlap = (config: UpdateConfig | undefined): boolean =>
  config?.order === UpdateConfigUpdateOrder.START_FIRST;

const DATABASE_NAME = /\.(?:db|sqlite)3?$/i;

/**
 * Whether this is a database that is mounted without its directory, and has one writer (BIND19). The name decides,
 * because the file is often sent empty, and any release can turn WAL mode on.
 */
export const forbidsOverlap = (spec: ServiceSpec, use: DataUse): boolean =>
  use.writes &&
  use.file?.isState === true &&
  [use.name, use.target].some((name) => DATABASE_NAME.test(name)) &&
  !hasSeveralWriters(spec, use) &&
  hasPrivateLog(claimantOfSlot({ id: spec.annotations.name, spec }, 1), use.target);

/**
 * Whether a new task may run beside the task that it replaces, as far as this data is concerned (DATA2).
 * @param config the update or rollback config that the user has written
 */
export const mayOverlap = (
  spec: ServiceSpec,
  use: DataUse,
  config: UpdateConfig | undefined,
  policy?: VolumeMode,
): boolean =>
  !use.writes ||
  (asksForOverlap(config) && !forbidsOverlap(spec, use)) ||
  (sharesData(spec) && hasSeveralWriters(spec, use, policy));

/** What is known about a task that is stopping, and that writes to the data of a task that is about to start. */
export type StoppingWriter = {
  /** The present spec of the service with its name; undefined if there is none. */
  readonly spec: ServiceSpec | undefined;
  readonly isSameSlot: boolean;
  /** Whether an earlier task in the slot of the new one has written to the data at the same time. */
  readonly hasRunBeside: boolean;
};

/** Whether the new task takes the writer's place on this data, and so must wait for it (DATA1). */
export function isPredecessor(
  { spec: other, isSameSlot, hasRunBeside }: StoppingWriter,
  spec: ServiceSpec,
  use: DataUse,
  policy?: VolumeMode,
): boolean {
  if (other?.annotations.name === spec.annotations.name)
    return isSameSlot || !hasSeveralWriters(spec, use, policy);
  const staysOnData =
    other !== undefined &&
    concurrencyOf(other) > 0 &&
    !isStopped(other) &&
    declaredSpecData(other).some((each) => each.writes && isSameData(each, use));
  return !staysOnData && !hasRunBeside;
}
