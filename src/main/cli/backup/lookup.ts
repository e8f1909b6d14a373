/** Finds the backups of the volume that a user names, which may have been removed or be another cluster's. */
import { Flags } from '@oclif/core';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { volumeNameProblem } from '../../../shared/model/data/volume-names.ts';
import type { BackupSelector } from '../../../shared/wire/gen/backups.ts';
import type { NamedVolume } from '../../../shared/wire/gen/volumes.ts';
import { argument } from '../flags/arguments.ts';
import { findTrackedVolume, listVolumes } from '../volume/lookup.ts';

export const volumeArgument = {
  volume: argument('Volume name, or NAME@NODE if several volumes have the name'),
};

export const targetFlag = {
  target: Flags.string({ description: 'Use only the backups in this target' }),
};

export type Selected = {
  readonly selector: BackupSelector;
  /** Undefined if only its backups are left. */
  readonly volume: NamedVolume | undefined;
};

/** Of a removed volume, or of another cluster's. A target that cannot be read may have some. */
export async function hasBackups({ backups }: Cluster, selector: BackupSelector): Promise<boolean> {
  if (volumeNameProblem(selector.name) !== undefined) return false;
  if ((await backups.ListStates({})).states.some(({ name }) => name === selector.name)) return true;
  const listed = await backups.ListBackups(selector);
  return listed.backups.length + listed.errors.length > 0;
}

export async function selectBackups(
  cluster: Cluster,
  reference: string,
  target = '',
): Promise<Selected> {
  await requireFeature(cluster, 'backups');
  const isTracked = (await listVolumes(cluster)).some(
    ({ name, record }) => name === reference && record !== undefined,
  );
  const selector = { name: reference, recordId: '', target, stack: '' };
  if (!isTracked && (await hasBackups(cluster, selector))) return { selector, volume: undefined };
  const volume = await findTrackedVolume(cluster, reference, 'find the backups of');
  return { selector: { name: volume.name, recordId: volume.id, target, stack: '' }, volume };
}
