/**
 * The snapshots that a home keeps because another node has them too. The next transfer to that node sends only what
 * has changed since. What is known about one is in the name of its directory, so that one rename stores it.
 */
import { readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { ifExists } from '../../../shared/host/files.ts';
import { directoryVolumeName } from '../../../shared/model/data/volumes.ts';

/** A base keeps overwritten data allocated, and its node may no longer get copies. */
const KEEP_MS = 48 * 3_600_000;

export type Base = {
  readonly nodeId: string;
  readonly takenMs: number;
  /** When the whole content was last compared with that node's. */
  readonly comparedMs: number;
  /** The directory of the move that has sent it; empty for a standby copy. */
  readonly move: string;
};

/** Each entry is a directory that contains a snapshot `_data`. @param data the `_data` of a pooled engine volume */
export const snapshotsBeside = (data: string): string => join(dirname(data), 'snapshots');

export const snapshotNames = async (data: string): Promise<readonly string[]> =>
  (await ifExists(readdir(snapshotsBeside(data)))) ?? [];

export const baseName = ({ nodeId, takenMs, comparedMs, move }: Base): string =>
  ['base', nodeId, takenMs, comparedMs, move].join('+');

/** Undefined for another kind of snapshot, and for a base that has expired. */
export function baseOf(name: string): Base | undefined {
  const [kind, nodeId = '', taken, compared, move = ''] = name.split('+');
  const [takenMs, comparedMs] = [Number(taken), Number(compared)];
  const isCurrent = kind === 'base' && Math.abs(Date.now() - takenMs) < KEEP_MS;
  return isCurrent ? { nodeId, takenMs, comparedMs, move } : undefined;
}

/** On a standby: the subvolume that confines `btrfs receive`. It has the base, and the snapshot that is arriving. */
export const inboxBeside = (data: string): { path: string; base: string; incoming: string } => {
  const path = join(dirname(data), 'received');
  return { path, base: join(path, 'base'), incoming: join(path, '_data') };
};

/** The directories of a volume in the pool. @param data the `_data` of one of them */
export async function siblingsOf(
  data: string,
  volume: string,
): Promise<readonly { id: string; data: string }[]> {
  const volumes = dirname(dirname(data));
  const prefix = directoryVolumeName(volume, '');
  return (await readdir(volumes))
    .filter((name) => name.startsWith(prefix))
    .map((name) => ({ id: name.slice(prefix.length), data: join(volumes, name, '_data') }));
}
