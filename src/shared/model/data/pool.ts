/** A node's volume pool: where it is, and how a volume in it looks to Docker. */
import { LABELS } from '../labels/table.ts';

/** Where a volume's data is: in the node's pool, or in Docker's own directory. */
export type VolumePlace = 'pool' | 'docker';

/** The pool is mounted in Docker's data root, so it belongs to the engine as the volumes do. */
export const poolPathOf = (dockerRoot: string): string => `${dockerRoot}/skein-pool`;

/** It exists if the host has a pool. */
export const configFileOf = (dockerRoot: string): string => `${poolPathOf(dockerRoot)}.json`;

/** A pool's file while it is being formatted. It never has data. */
export const unfinishedFileOf = (dockerRoot: string): string => `${poolPathOf(dockerRoot)}.img.new`;

export const pooledDataPath = (dockerRoot: string, name: string): string =>
  `${poolPathOf(dockerRoot)}/volumes/${name}/_data`;

/** Docker's data root, if the path is in the directory of a pooled volume. */
export const poolRootOf = (path: string): string | undefined =>
  /^(.*?)\/skein-pool\/volumes\//s.exec(path)?.[1];

/** Docker cannot start a container on such a volume while the path is missing, as it is without the pool. */
export const pooledOptions = (dockerRoot: string, name: string): Record<string, string> => ({
  type: 'none',
  o: 'bind',
  device: pooledDataPath(dockerRoot, name),
});

export type InspectedVolume = {
  readonly Name: string;
  readonly Driver: string;
  readonly Mountpoint: string;
  readonly Options?: Readonly<Record<string, string>> | null | undefined;
};

export type LocalData = {
  /** Its `_data` directory. The marker is beside it. */
  readonly path: string;
  /** Docker's data root, if the volume is in the pool there. */
  readonly poolRoot: string | undefined;
};

/** Undefined for a volume with another driver, or with driver options other than the pool's (POOL1). */
export function localDataOf(volume: InspectedVolume): LocalData | undefined {
  const { Name: name, Driver, Mountpoint: path } = volume;
  const options = volume.Options ?? {};
  if (Driver !== 'local') return undefined;
  if (Object.keys(options).length === 0) return { path, poolRoot: undefined };
  const poolRoot = path.slice(0, -`/volumes/${name}/_data`.length);
  const isPooled = Object.entries(pooledOptions(poolRoot, name)).every(
    ([key, value]) => options[key] === value,
  );
  return isPooled ? { path: pooledDataPath(poolRoot, name), poolRoot } : undefined;
}

/** A volume label of a task's mount, from the leader: a new volume goes into the node's pool, if it has one. */
export const POOL_LABEL = LABELS.volumePool.key;

/**
 * What snapshots must leave for the volumes. btrfs takes some seconds to free a deleted snapshot's space, and
 * the tasks keep writing meanwhile.
 */
export const poolReserves = (sizeBytes: number): { data: number; metadata: number } => ({
  data: Math.min(2 ** 31, sizeBytes * 0.1),
  // Small, because a sound pool whose space is all assigned to data or metadata may have little more.
  metadata: Math.max(10 << 20, Math.min(128 << 20, sizeBytes * 0.0025)),
});

/** With less free space, a pool is low. That is before its snapshots are given up. */
export function poolLowMarks(sizeBytes: number): { data: number; metadata: number } {
  const { data, metadata } = poolReserves(sizeBytes);
  return { data: Math.max(2 * data, 0.1 * sizeBytes), metadata: 2 * metadata };
}
