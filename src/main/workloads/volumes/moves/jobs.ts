/** The jobs that the stored records give to nodes. They depend on nothing else, so every leader lists the same. */
import { durationMs, durationOf } from '../../../../shared/model/time.ts';
import { preferringLocal } from '../../../../shared/model/images/pull-policy.ts';
import { leaseOf } from '../../../../shared/model/data/volume-failover.ts';
import { isWithinNode, movedDataOn } from '../../../../shared/model/data/volume-moves.ts';
import { DEFAULT_MAX_PAUSE_MS } from '../../../../shared/model/data/volumes.ts';
import type { DrillScratch } from '../../../../shared/wire/gen/backups.ts';
import type { Task } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import {
  JobVolume,
  TransferKind,
  type VolumeJob,
  type VolumePeer,
} from '../../../../shared/wire/gen/volume_jobs.ts';
import {
  type SetAsideData,
  type VolumeCopyRun,
  type VolumeDiscard,
  type VolumeOperation,
  VolumeOperationKind,
  VolumeOperationStep,
  type VolumePlace,
  type VolumeSnapshot,
  VolumeStorage,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import type { View } from '../../../cluster/store/view.ts';
import { backupStates } from '../backup-state.ts';
import { isSameMachine } from '../machines.ts';
import { activeVolumes, settingsOf, volumeDiscards, volumeRecords } from '../stored.ts';
import { historyOf, stampOf } from './copy-history.ts';
import { byId, failoverGroupOf, partsOf, slotsOfAll, type Volume } from './groups.ts';
import { checkOn, currentChecks, samplesOf, tasksToCheck } from './start-checks.ts';
import {
  isInPlace,
  isOperated,
  type Operated,
  partIdOf,
  replacedDirectoryOf,
  sourceStandbyOf,
} from './transitions.ts';
import { isVolumeLost } from './wishes.ts';

const { COPYING, FINAL, SWAPPING } = VolumeOperationStep;
const { MOVE, RESTORE } = VolumeOperationKind;

export type NodeJob = {
  readonly nodeId: string;
  readonly job: VolumeJob;
  /** Why the job cannot be sent, which counts as its failure. */
  readonly error?: string;
};

/** What only the sending of a job adds, because it holds secrets. */
export type JobSecrets = {
  /** @throws Error with the reason why the snapshot cannot be read */
  readonly restoreOrder: (view: View, snapshot: VolumeSnapshot) => Uint8Array;
  readonly withLogin: (view: View, task: Task) => Task;
};

export const stepJobId = (operation: VolumeOperation): string =>
  `${partIdOf(operation)}-${operation.step}-${operation.round}`;
export const pullJobId = ({ id, round }: VolumeOperation): string => `${id}-pull-${round}`;
/** Of the job that checks the copy of a failover, on the node that has it. */
export const checkJobId = (operation: VolumeOperation): string =>
  isInPlace(operation) ? stepJobId(operation) : `${partIdOf(operation)}-check-${operation.round}`;
export const setAsideJobId = (recordId: string, { directory, round }: SetAsideData): string =>
  `${recordId}-${directory}-${round}`;
export const drillDirectory = ({ id }: DrillScratch): string => `drill-${id}`;
export const discardJobId = ({ id, value }: Stored<VolumeDiscard>): string =>
  `${id}-${value.round}`;

/** Whether a volume on that node's engine now belongs to a record, which must keep it. */
export const isTaken = (view: View, nodeId: string, name: string): boolean =>
  volumeRecords
    .find(view, name)
    .some(({ value }) => isSameMachine(view, nodeId, value.home?.nodeId ?? ''));

export function listJobs(view: View, secrets: JobSecrets): readonly NodeJob[] {
  const volumes = activeVolumes(view).toSorted(byId);
  const operated = volumes.flatMap(({ id, value }) => (isOperated(value) ? [{ id, value }] : []));
  const copied = volumes.filter(({ value }) => value.copyRun?.epoch === value.epoch);
  return [
    ...partsOf(operated).flatMap((members) => operationJobs(view, members, secrets)),
    ...copyJobs(view, copied),
    ...startCheckJobs(view, volumes, secrets),
    ...volumes.flatMap((volume) => setAsideJobs(view, volume)),
    ...volumeDiscards.all(view).map(discardJob),
    ...backupStates
      .all(view)
      .flatMap(({ value }) => drillJobs(view, value.drill?.scratch, secrets)),
  ].map((each) => ({ ...each, job: withHistory(view, each.job) }));
}

/** A job that overwrites or deletes a directory may come from a snapshot of the store, so its node checks first. */
function withHistory(view: View, job: VolumeJob): VolumeJob {
  if (job.work?.case !== 'receive' && job.work?.case !== 'discard') return job;
  const volumes = job.volumes.map((each) => ({ ...each, history: historyOf(view, each.name) }));
  return { ...job, volumes };
}

const jobVolume = ({ id, value }: Volume, fields: Partial<JobVolume>): JobVolume =>
  JobVolume.create({ recordId: id, name: value.name, epoch: value.epoch, ...fields });

type Ends = Pick<VolumeCopyRun, 'source' | 'target' | 'sourceAddress' | 'targetAddress'>;

const peerOf = (place: VolumePlace | undefined, address: string): VolumePeer => ({
  nodeId: place?.nodeId ?? '',
  hostname: place?.hostname ?? '',
  address,
});

function transfer(
  job: Omit<VolumeJob, 'work'>,
  ends: Ends,
  kind: TransferKind,
  maxPauseMs?: number,
): readonly NodeJob[] {
  const from = peerOf(ends.source, ends.sourceAddress);
  const to = peerOf(ends.target, ends.targetAddress);
  const maxPause = maxPauseMs === undefined ? undefined : durationOf(maxPauseMs);
  return [
    { nodeId: to.nodeId, job: { ...job, work: { case: 'receive', value: { kind, from } } } },
    { nodeId: from.nodeId, job: { ...job, work: { case: 'send', value: { kind, to, maxPause } } } },
  ];
}

function operationJobs(
  view: View,
  members: readonly Stored<Operated>[],
  secrets: JobSecrets,
): readonly NodeJob[] {
  const operation = members[0]?.value.operation;
  if (operation === undefined || members.some(({ value }) => value.epoch !== value.operation.epoch))
    return [];
  const { kind, step, error } = operation;
  const nodeId = operation.target?.nodeId ?? '';
  const volumes = members.map((member) => {
    const { directory, sourceDirectory, bytes, storage } = member.value.operation;
    const asideDirectory = replacedDirectoryOf(operation);
    return jobVolume(member, { directory, sourceDirectory, asideDirectory, bytes, storage });
  });
  const job = { id: stepJobId(operation), operationId: partIdOf(operation), volumes };
  if (step === SWAPPING) return [{ nodeId, job: { ...job, work: { case: 'swap', value: {} } } }];
  if (error !== '') return [];
  if (isInPlace(operation)) return step === COPYING ? [checkJob(operation, members)] : [];
  if (step !== COPYING && step !== FINAL) return [];
  if (isWithinNode(operation)) {
    const value = {
      kind: step === FINAL ? TransferKind.FINAL : TransferKind.LIVE,
      node: peerOf(operation.target, ''),
    };
    return [{ nodeId, job: { ...job, work: { case: 'relocate', value } } }];
  }
  if (step === FINAL) return transfer(job, operation, TransferKind.FINAL);
  const snapshots = members.map(({ value }) => value.operation.snapshot);
  if (kind === RESTORE) return [{ nodeId, ...restoreJob(view, job, snapshots, secrets) }];
  if (kind !== MOVE)
    return [checkJob(operation, members), ...transfer(job, operation, TransferKind.DIRECTORY)];
  const tasks = comingTasks(view, members).map((task) => secrets.withLogin(view, task));
  const work = { case: 'pull', value: { tasks } } as const;
  const pull = {
    ...job,
    id: pullJobId(operation),
    volumes: members.map((member) => jobVolume(member, {})),
    work,
  };
  return [...transfer(job, operation, TransferKind.LIVE), { nodeId, job: pull }];
}

function checkJob(operation: VolumeOperation, members: readonly Stored<Operated>[]): NodeJob {
  const volumes = members.map((member) => {
    const { sourceDirectory: directory, bytes } = member.value.operation;
    const spareDirectory = sourceStandbyOf(member.value)?.spareDirectory ?? '';
    const asideDirectory = isInPlace(operation) ? replacedDirectoryOf(operation) : '';
    return jobVolume(member, { directory, spareDirectory, asideDirectory, bytes });
  });
  const work = { case: 'check', value: { acceptsChanges: operation.isRevert } } as const;
  const job = { id: checkJobId(operation), operationId: partIdOf(operation), volumes, work };
  return { nodeId: operation.source?.nodeId ?? '', job };
}

const withLocalImage = (task: Task): Task => ({
  ...task,
  serviceAnnotations: preferringLocal(task.serviceAnnotations),
});

/** Once the home is lost, the failover checks the copy itself, and can use an older one. */
const expectedCopy = (view: View, { value }: Volume, node: VolumePlace | undefined): string =>
  (isVolumeLost(view, value) ? [] : value.standbys).find(
    ({ place }) => place?.nodeId === node?.nodeId,
  )?.directory ?? '';

/** The volumes of a task have the same checks, and each is one job. */
function startCheckJobs(
  view: View,
  volumes: readonly Volume[],
  { withLogin }: JobSecrets,
): readonly NodeJob[] {
  const jobs = new Map<string, NodeJob>();
  for (const volume of volumes) {
    for (const { jobId: id, place, isRepeat } of currentChecks(view, volume)) {
      if (id === '' || jobs.has(id)) continue;
      const tasks = tasksToCheck(view, volume).map((task) =>
        withLogin(view, isRepeat ? withLocalImage(task) : task),
      );
      const work = { case: 'pull', value: { tasks } } as const;
      const members = failoverGroupOf(view, volume).map((member) =>
        jobVolume(member, { directory: expectedCopy(view, member, place) }),
      );
      const job = { id, operationId: '', volumes: members, work };
      jobs.set(id, { nodeId: place?.nodeId ?? '', job });
    }
  }
  return [...jobs.values()];
}

function restoreJob(
  view: View,
  base: Omit<VolumeJob, 'work'>,
  snapshots: readonly (VolumeSnapshot | undefined)[],
  { restoreOrder }: JobSecrets,
): Omit<NodeJob, 'nodeId'> {
  const job = { ...base, work: { case: 'restore', value: {} } } as const;
  try {
    const volumes = base.volumes.map((volume, at) => {
      const snapshot = snapshots[at];
      return snapshot === undefined ? volume : { ...volume, restore: restoreOrder(view, snapshot) };
    });
    return { job: { ...job, volumes } };
  } catch (error) {
    return { job, error: error instanceof Error ? error.message : String(error) };
  }
}

function drillJobs(
  view: View,
  scratch: DrillScratch | undefined,
  secrets: JobSecrets,
): readonly NodeJob[] {
  if (scratch?.isRestoring !== true) return [];
  const { id, place, snapshots } = scratch;
  const volumes = snapshots.map(({ recordId, name, bytes, holeBytes }) =>
    JobVolume.create({
      recordId,
      name,
      directory: drillDirectory(scratch),
      bytes: bytes - holeBytes,
      // A whole second copy could fill the pool under the live volume.
      storage: VolumeStorage.DOCKER,
    }),
  );
  return [
    {
      nodeId: place.nodeId,
      ...restoreJob(view, { id, operationId: id, volumes }, snapshots, secrets),
    },
  ];
}

/** One task of each service that runs now, and so would wait for its image while it is down. */
const comingTasks = (view: View, volumes: readonly Volume[]): readonly Task[] =>
  samplesOf(
    slotsOfAll(view, volumes).filter(({ service, slot }) =>
      view.tasks.bySlot(service.id, slot).some(({ state }) => state === TaskState.RUNNING),
    ),
  );

/** The tasks whose images this node pulls in advance, as the target of a move or as a standby. */
export const tasksMovingTo = (view: View, nodeId: string): readonly Task[] =>
  activeVolumes(view).flatMap((volume) => {
    const { operation, startChecks } = volume.value;
    const isTarget = operation?.kind === MOVE && operation.target?.nodeId === nodeId;
    return [
      ...(isTarget ? comingTasks(view, [volume]) : []),
      ...(checkOn(startChecks, nodeId)?.jobId ? tasksToCheck(view, volume) : []),
    ];
  });

function copyJobs(view: View, copied: readonly Volume[]): readonly NodeJob[] {
  return [...Map.groupBy(copied, ({ value }) => value.copyRun?.id).values()].flatMap((members) => {
    const run = members[0]?.value.copyRun;
    if (run === undefined) return [];
    const volumes = members.map((member) => {
      const { standbys, copyRun } = member.value;
      const standby = standbys.find(({ place }) => place?.nodeId === run.target?.nodeId);
      return jobVolume(member, {
        directory: standby?.spareDirectory ?? '',
        seedDirectory: movedDataOn(member.value, run.target?.nodeId)?.directory ?? '',
        bytes: copyRun?.bytes ?? 0,
        storage: run.storage,
        stamp: stampOf(view, member.value),
        noPause: settingsOf(view, member.value)?.copies?.noPause === true,
      });
    });
    const paused = members.filter((_, at) => volumes[at]?.noPause === false);
    const pauses = (paused.length > 0 ? paused : members).map(({ value }) =>
      durationMs(settingsOf(view, value)?.maxPause, DEFAULT_MAX_PAUSE_MS),
    );
    const job = { id: run.id, operationId: run.id, volumes };
    return transfer(job, run, TransferKind.CAPTURE, Math.min(...pauses));
  });
}

function setAsideJobs(view: View, volume: Volume): readonly NodeJob[] {
  return volume.value.setAside.flatMap((data): NodeJob[] => {
    const nodeId = data.place?.nodeId ?? '';
    if (!data.pending || isTaken(view, nodeId, volume.value.name)) return [];
    const volumes = [jobVolume(volume, { directory: data.directory, epoch: data.epoch + 1 })];
    const id = setAsideJobId(volume.id, data);
    return [
      { nodeId, job: { id, operationId: '', volumes, work: { case: 'setAside', value: {} } } },
    ];
  });
}

function discardJob(stored: Stored<VolumeDiscard>): NodeJob {
  const { nodeId, recordId, name, directory } = stored.value;
  const volumes = [JobVolume.create({ recordId, name, directory })];
  const work = { case: 'discard', value: {} } as const;
  return { nodeId, job: { id: discardJobId(stored), operationId: '', volumes, work } };
}

/** By node: texts that change whenever the node should call `SyncLeases` at once. */
export function leaseVersions(view: View): ReadonlyMap<string, readonly string[]> {
  const versions = new Map<string, string[]>();
  for (const lease of activeVolumes(view).flatMap(({ value }) => leaseOf(value) ?? [])) {
    for (const nodeId of [lease.homeId, ...lease.standbys.map((each) => each.nodeId)])
      versions.getOrInsert(nodeId, []).push(lease.id + lease.takeoverId);
  }
  return versions;
}
