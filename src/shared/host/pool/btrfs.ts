/** The `btrfs` program, version 5.16 or later. All paths are absolute. */
import { lstat, readdir, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../files.ts';
import { run } from '../run.ts';

/** A snapshot first writes the subvolume's dirty pages. */
const TIMEOUT_MS = 10 * 60_000;
const BTRFS_MAGIC = 0x9123683e;
/** The inode of every subvolume's top directory. */
const SUBVOLUME_INODE = 256;

/** Runs one of the system's programs, which may be in a directory that a user's PATH lacks. */
export const runTool = (
  program: string,
  args: readonly string[],
  signal?: AbortSignal,
): Promise<string> =>
  run(program, args, {
    timeoutMs: TIMEOUT_MS,
    env: { PATH: `${process.env['PATH']}:/usr/sbin:/sbin`, LC_ALL: 'C' },
    ...(signal && { signal }),
  });

export const btrfs = (args: readonly string[], signal?: AbortSignal): Promise<string> =>
  runTool('btrfs', args, signal);

/** False if the path is missing. */
export const isOnBtrfs = async (path: string): Promise<boolean> =>
  (await ifExists(statfs(path)))?.type === BTRFS_MAGIC;

export async function isSubvolume(path: string): Promise<boolean> {
  const found = await ifExists(lstat(path));
  return found?.isDirectory() === true && found.ino === SUBVOLUME_INODE && (await isOnBtrfs(path));
}

export async function createSubvolume(path: string): Promise<void> {
  await btrfs(['subvolume', 'create', path]);
}

/** It is on disk when this resolves. @throws if the target exists */
export async function snapshot(
  source: string,
  target: string,
  { readOnly, signal }: { readonly readOnly: boolean; readonly signal?: AbortSignal },
): Promise<void> {
  // btrfs would make the snapshot inside an existing directory.
  if ((await ifExists(lstat(target))) !== undefined)
    throw new Error(`cannot create snapshot ${target}: it exists`);
  await btrfs(['subvolume', 'snapshot', ...(readOnly ? ['-r'] : []), source, target], signal);
}

export type Subvolume = {
  readonly uuid: string;
  /** Of the subvolume that this is a snapshot of. */
  readonly parentUuid: string | undefined;
  /** Of the snapshot that was sent. It is set only when `btrfs receive` has finished. */
  readonly receivedUuid: string | undefined;
  readonly isReadOnly: boolean;
  /** The last committed transaction that has changed it. */
  readonly generation: number;
};

/** Undefined if the path is missing, or is no subvolume. */
export async function showSubvolume(path: string): Promise<Subvolume | undefined> {
  if (!(await isSubvolume(path))) return undefined;
  const text = await btrfs(['subvolume', 'show', path]);
  const uuidAt = (key: string): string | undefined =>
    new RegExp(`^\\t${key}:\\s+([\\da-f-]{36})$`, 'm').exec(text)?.[1];
  const uuid = uuidAt('UUID');
  if (uuid === undefined) throw new Error(`cannot inspect subvolume ${path}: it has no UUID`);
  return {
    uuid,
    parentUuid: uuidAt('Parent UUID'),
    receivedUuid: uuidAt('Received UUID'),
    isReadOnly: /^\tFlags:.*\breadonly\b/m.test(text),
    generation: Number(/^\tGeneration:\s+(\d+)$/m.exec(text)?.[1]),
  };
}

/**
 * The subvolumes directly inside a subvolume, which a snapshot of it omits. It reads no directory.
 * The paths are for messages: they begin at the top of the file system.
 */
export async function nestedSubvolumes(path: string): Promise<readonly string[]> {
  const text = await btrfs(['subvolume', 'list', '-o', path]);
  return Array.from(text.matchAll(/^ID \d+ .*? path (.*)$/gm), ([, nested = '']) => nested);
}

/** Deletes the subvolumes at and below a path, also read-only and nested ones. Their space is freed a while later. */
export async function deleteSubvolumes(path: string): Promise<void> {
  if ((await ifExists(lstat(path)))?.isDirectory() !== true) return;
  const isOne = await isSubvolume(path);
  if (!isOne || (await nestedSubvolumes(path)).length > 0) {
    for (const entry of await readdir(path, { withFileTypes: true })) {
      if (entry.isDirectory()) await deleteSubvolumes(join(path, entry.name));
    }
  }
  if (isOne) await btrfs(['subvolume', 'delete', path]);
}

export type Usage = {
  readonly sizeBytes: number;
  readonly dataBytes: number;
  /** What files can still take. */
  readonly freeBytes: number;
  readonly metadataBytes: number;
  /** It includes the unallocated space, which `freeBytes` counts too. At 0, every write fails. */
  readonly metadataFreeBytes: number;
};

/** @param text of `btrfs filesystem usage -b` */
export function parseUsage(text: string): Usage {
  const figure = (pattern: string): number => {
    const found = [...text.matchAll(new RegExp(`^\\s*${pattern}\\s*([\\d.]+)`, 'gm'))];
    if (found.length === 0) throw new Error('cannot read the output of "btrfs filesystem usage"');
    return found.reduce((sum, [, value]) => sum + Number(value), 0);
  };
  const metadata = String.raw`(?:Data\+)?Metadata,\w+: Size:`;
  const metadataBytes = figure(String.raw`${metadata}\d+, Used:`);
  const spare = figure(metadata) - metadataBytes - figure('Global reserve:');
  const unallocated = figure('Device unallocated:') / figure('Metadata ratio:');
  return {
    sizeBytes: figure('Device size:'),
    dataBytes: figure(String.raw`Data(?:\+Metadata)?,\w+: Size:\d+, Used:`),
    freeBytes: figure(String.raw`Free \(statfs, df\):`),
    metadataBytes,
    metadataFreeBytes: Math.max(0, Math.floor(spare + unallocated)),
  };
}

/** Of the whole file system that has the path. */
export const usageOf = async (path: string): Promise<Usage> =>
  parseUsage(await btrfs(['filesystem', 'usage', '-b', path]));
