/** Compares the runs of a stack's migrations with the data that its volumes have now (BAK52, BAK53). */
import { withDependencies } from '../../../shared/model/depends-on.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { lacksWritesAt } from '../../../shared/model/backups/volume-rewinds.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { DataPosition, VolumeRecord } from '../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { View } from '../../cluster/store/view.ts';
import { owningStackOf } from './moves/stack-halt.ts';
import { mountsOf, type ServiceMount } from './mounts.ts';
import { mountersOf } from './operations.ts';
import { volumeRecords } from './stored.ts';
import { isMigration } from '../releases/jobs.ts';
import { servicesOf } from '../releases/snapshot.ts';
import { releasesOf } from '../releases/stored.ts';

function volumesBehind(view: View, mounts: readonly ServiceMount[]): Stored<VolumeRecord>[] {
  return [...Map.groupBy(mounts, ({ name }) => name)].flatMap(([name, own]) =>
    volumeRecords.find(view, name).filter((stored) => mountersOf(view, stored, own).length > 0),
  );
}

/** The volumes that these services mount now. A record also lists its former users. */
export const volumesOf = (view: View, services: readonly Service[]): Stored<VolumeRecord>[] =>
  volumesBehind(
    view,
    services.flatMap((service) => mountsOf(view, service)),
  );

/** The data that a job could have changed. Unless it names a service with data, it may use any that does not wait for it. */
export function dataOfJob(view: View, job: Service, all: readonly Service[]): VolumeRecord[] {
  const writtenBy = (services: readonly Service[]): VolumeRecord[] => {
    const mounts = services.flatMap((service) => mountsOf(view, service));
    return volumesBehind(
      view,
      mounts.filter(({ mount }) => !mount.readonly),
    ).map(({ value }) => value);
  };
  const needed = [...withDependencies([job], all)].filter((each) => each !== job);
  const reached = writtenBy(needed).some(({ hasOnlySentFiles }) => !hasOnlySentFiles)
    ? needed
    : all.filter((each) => !withDependencies([each], all).has(job));
  return writtenBy([job, ...reached]);
}

/** @param releases the newest first */
export const releaseAt = (releases: readonly Release[], timeMs: number): Release | undefined =>
  releases.find(({ restorable, undone, time }) => restorable && !undone && millisOf(time) < timeMs);

/** The number of the deploy whose services a release has. */
export function originOf(releases: readonly Release[], number: number): number {
  const restores = releases.find((each) => each.number === number)?.restores ?? 0;
  return restores > 0 && restores < number ? originOf(releases, restores) : number;
}

type UndoneJob = { readonly name: string; readonly volumes: readonly VolumeRecord[] };

/** The awaited jobs whose last completed run is newer than some of the data that they could have changed. */
export function undoneJobsOf(view: View, stack: string): UndoneJob[] {
  if (volumeRecords.all(view).every(({ value }) => value.rewinds.length === 0)) return [];
  return jobsLacking(view, stack, lacksWritesAt);
}

/** The names of the awaited jobs that completed after this copy of the volume began (BAK91). None if that time is unknown. */
export function migrationsSince(
  view: View,
  volume: VolumeRecord,
  copy: DataPosition | undefined,
): string[] {
  if (copy?.earliest === undefined) return [];
  const copyMs = millisOf(copy.earliest);
  return jobsLacking(
    view,
    owningStackOf(view, volume),
    ({ name, home }, completedMs) =>
      name === volume.name && home?.nodeId === volume.home?.nodeId && completedMs > copyMs,
  ).map(({ name }) => name);
}

function jobsLacking(view: View, stack: string, lacks: typeof lacksWritesAt): UndoneJob[] {
  const services = servicesOf(view, stack);
  return services
    .filter((service) => isMigration(view, service))
    .flatMap((job) => {
      const { id, spec } = job;
      const completedMs = view.tasks
        .byService(id)
        .filter(({ state }) => state === TaskState.COMPLETE)
        .reduce((latest, row) => Math.max(latest, row.appliedAtMs || row.statusAtMs), 0);
      const volumes = dataOfJob(view, job, services).filter((record) => lacks(record, completedMs));
      return volumes.length === 0 ? [] : { name: spec.annotations.name, volumes };
    });
}

/** The undone jobs that the running release needs. After a rollback it needs only an earlier run, or none. */
export function missingJobsOf(view: View, stack: string): UndoneJob[] {
  const undone = undoneJobsOf(view, stack);
  if (undone.length === 0) return [];
  const releases = releasesOf(view, stack).map(({ release }) => release);
  const running = originOf(releases, releaseAt(releases, Infinity)?.number ?? Infinity);
  return undone.filter(({ name, volumes }) => {
    const runs = releases.filter(({ jobs }) => jobs.includes(name));
    const needed = runs.find(({ number }) => number <= running);
    if (needed === runs[0]) return true;
    return volumes.some((record) => lacksWritesAt(record, millisOf(needed?.time)));
  });
}
