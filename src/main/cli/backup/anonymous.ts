/** Finds the volume that gets the backup of an anonymous volume (ANON13). */
import { backedUpMountOf, isSameMount } from '../../../shared/model/backups/anonymous-mounts.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { PlannedRestore } from './plan.ts';

/** The volume that the backup's slot has at that path now, unless a service still mounts the original. */
function successorOf(backup: VolumeBackup, all: readonly NamedVolume[]): NamedVolume | undefined {
  const mount = backedUpMountOf(backup);
  return (
    all.find(({ name, usedBy }) => mount?.volume === name && usedBy.length > 0) ??
    all.find(
      ({ anonymousMount, record }) =>
        isSameMount(anonymousMount, mount) && record?.stack === backup.point?.stack,
    )
  );
}

export function intoSuccessor(
  restore: PlannedRestore,
  all: readonly NamedVolume[],
): PlannedRestore {
  const volume = successorOf(restore.backup, all);
  return volume === undefined ? restore : { ...restore, volume, name: volume.name };
}

/** One name for all the volumes that a slot has had at a path. @param backups the oldest first */
export function latestNameOf(
  backup: VolumeBackup,
  backups: readonly VolumeBackup[],
  all: readonly NamedVolume[],
): string {
  const mount = backedUpMountOf(backup);
  if (mount === undefined) return backup.name;
  const latest =
    successorOf(backup, all) ??
    backups.findLast((each) => isSameMount(backedUpMountOf(each), mount));
  return (latest ?? backup).name;
}

/** Says which service gets each anonymous volume that no service uses now. */
export function* anonymousNotes(planned: readonly PlannedRestore[]): Iterable<string> {
  for (const { backup, volume, name } of planned) {
    if (!ANONYMOUS.test(name) || (volume?.usedBy.length ?? 0) > 0) continue;
    const mount = volume === undefined ? backedUpMountOf(backup) : volume.anonymousMount;
    yield mount === undefined
      ? `Warning: no service is known to use the anonymous volume ${name}. To give it to one, ` +
        `mount a top-level volume that is defined as { external: true, name: '${name}' }`
      : `Note: task ${mount.service}.${mount.slot} will start with volume ${name} at ${mount.target}, unless it mounts something else there`;
  }
}
