/** Finds the volume that gets the backup of an anonymous volume (ANON24, ANON26). */
import {
  backedUpMountOf,
  isSameMount,
  replacementOf,
} from '../../../shared/model/backups/anonymous-mounts.ts';
import { ANONYMOUS } from '../../../shared/model/data/node-data.ts';
import type { VolumeBackup } from '../../../shared/wire/gen/backups.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import type { DataUse } from '../../../shared/model/data/data.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import { CommandError } from '../command-error.ts';
import type { Choice, PlannedRestore } from './plan.ts';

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

function intoSuccessor(restore: PlannedRestore, all: readonly NamedVolume[]): PlannedRestore {
  const volume = successorOf(restore.backup, all);
  return volume === undefined ? restore : { ...restore, volume, name: volume.name };
}

/** Why a backup must not replace all data of what its slot mounts now. */
function whyNotInto(
  use: DataUse,
  volume: NamedVolume | undefined,
  backup: VolumeBackup,
): string | undefined {
  const mount = backedUpMountOf(backup);
  const { parts = [], anonymousMounts = [] } = backup.point ?? {};
  if (volume?.record === undefined) return 'is not a volume that Skein tracks on one node';
  if (parts.some(({ name }) => name === volume.name))
    return 'has its own backup in this restore point';
  if (volume.usedBy.length > 1 || volume.record.receivesFiles || use.mount?.volumeOptions?.subpath)
    return 'may hold other data too';
  const replicas = anonymousMounts.filter(
    ({ service, target }) => service === mount?.service && target === mount.target,
  );
  return replicas.length > 1 && use.scope !== 'slot'
    ? 'cannot hold the backups of several replicas'
    : undefined;
}

/** Undefined unless the backup's service now mounts a named volume at that path. */
function intoReplacement(
  { backup }: PlannedRestore,
  all: readonly NamedVolume[],
  services: readonly Service[],
  { separately, note }: Choice,
): PlannedRestore | undefined {
  const mount = backedUpMountOf(backup);
  const isMounted = all.some(({ name, usedBy }) => name === backup.name && usedBy.length > 0);
  if (mount === undefined || isMounted) return undefined;
  const service = services.find(
    (each) =>
      each.spec.annotations.name === mount.service && (stackOf(each) ?? '') === backup.point?.stack,
  );
  const use = replacementOf(mount, service);
  if (use === undefined) return undefined;
  const volume = all.find(
    ({ name, usedBy }) => name === use.name && usedBy.includes(mount.service),
  );
  const change = `service ${mount.service} now mounts ${use.name} at ${mount.target}`;
  const cause = whyNotInto(use, volume, backup);
  if (cause === undefined) {
    note(
      `Warning: ${change}, so that volume gets the backup. If you roll back to a release with the anonymous volume, restore again afterwards`,
    );
    return { backup, volume, name: use.name };
  }
  if (separately) return undefined;
  throw new CommandError(
    `cannot restore anonymous volume ${backup.name}: ${change}, which ${cause}. Roll back to a release with the ` +
      'anonymous volume first, or add --separately to fill the unused volume, and copy its files by hand',
  );
}

/** @throws CommandError if a backup cannot go to what its slot mounts at that path now */
export async function intoSuccessors(
  { control }: Cluster,
  planned: readonly PlannedRestore[],
  all: readonly NamedVolume[],
  choice: Choice,
): Promise<PlannedRestore[]> {
  if (!planned.some(({ backup }) => backedUpMountOf(backup))) return [...planned];
  const { services } = await control.ListServices({});
  return planned.map(
    (each) => intoReplacement(each, all, services, choice) ?? intoSuccessor(each, all),
  );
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
      : `Note: if its service is deployed, task ${mount.service}.${mount.slot} will start with volume ${name} at ${mount.target}, unless it mounts something else there`;
  }
}
