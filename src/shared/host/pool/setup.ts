/** Makes, grows and removes a host's pool. Errors give only the cause and the fix. */
import { randomUUID } from 'node:crypto';
import {
  link,
  lstat,
  mkdir,
  readFile,
  realpath,
  rm,
  rmdir,
  stat,
  statfs,
  writeFile,
} from 'node:fs/promises';
import { join } from 'node:path';
import { sizeText } from '../../kit/size-text.ts';
import { whyOf } from '../../kit/why.ts';
import { configFileOf, unfinishedFileOf } from '../../model/data/pool.ts';
import { ifExists, isEmpty, syncDirectory } from '../files.ts';
import { RunError } from '../run.ts';
import { btrfs, isOnBtrfs, runTool, usageOf } from './btrfs.ts';
import { type PoolConfig, readConfig, writeConfig } from './config.ts';
import { requireEmptyDevice } from './device.ts';
import { whileLocked } from '../file-lock.ts';
import { scriptFileOf, writeScript } from './mount.ts';
import type { PooledNames } from './orphans.ts';
import { Pool } from './pool.ts';

export const POOL_BYTES_MIN = 256 << 20;
/** A file must leave this much of the host's disk for images, logs and other volumes. */
const HOST_RESERVE = { share: 0.1, bytesMax: 5 * 2 ** 30 } as const;
const MIB = 2 ** 20;

export type PoolSource =
  | { readonly kind: 'file'; readonly bytes: number }
  | { readonly kind: 'device' | 'directory'; readonly path: string };

/** Changes to one pool, and the node's checks of it, run one after another. */
export const changingPool = <T>(dockerRoot: string, work: () => Promise<T>): Promise<T> =>
  whileLocked(dockerRoot, 'r', work);

/** @param table lists the kernel's file systems */
export async function requireBtrfs(table = '/proc/filesystems'): Promise<void> {
  const isLoaded = async (): Promise<boolean> => /\bbtrfs$/m.test(await readFile(table, 'utf8'));
  if (!(await isLoaded())) {
    const failure = await runTool('modprobe', ['btrfs']).then(() => 'it is not listed', whyOf);
    if (!(await isLoaded())) {
      throw new Error(
        `its kernel has no btrfs (${failure}); boot a kernel that has, such as Debian's or Ubuntu's`,
      );
    }
  }
  await runTool('mkfs.btrfs', ['--version']).catch((error: unknown) => {
    if (!(error instanceof RunError) || error.failure !== 'missing') throw error;
    throw new Error('btrfs-progs is not installed; run "apt install btrfs-progs" there');
  });
}

/** Of the topmost mount that has the path. */
async function mountField(path: string, field: 'SOURCE' | 'OPTIONS'): Promise<string> {
  const lines = await runTool('findmnt', ['--noheadings', '--output', field, '--target', path]);
  return lines.trim().split('\n').at(-1) ?? '';
}

/** A failover relies on btrfs's checksums to notice a damaged copy. */
export async function requireChecksums(path: string): Promise<void> {
  const option = /\bnodata(?:cow|sum)\b/.exec(await mountField(path, 'OPTIONS'))?.[0];
  if (option !== undefined)
    throw new Error(
      `${path} is mounted with ${option}, which turns checksums off; remove that option`,
    );
}

/** The bytes of a pool's file for which the host's disk has no space reserved. */
export async function unreservedBytes(file: string): Promise<number> {
  const { size, blocks } = await stat(file);
  return Math.max(0, size - blocks * 512);
}

/** Extends the file, and fills its holes. It changes no content, so it is safe while the pool is mounted. */
export async function reserve(file: string, bytes: number): Promise<void> {
  const needed = bytes - (await stat(file)).blocks * 512;
  const { bavail, blocks, bsize } = await statfs(file);
  const kept = Math.min(HOST_RESERVE.bytesMax, blocks * bsize * HOST_RESERVE.share);
  if (needed > 0 && needed + kept > bavail * bsize) {
    throw new Error(
      `its disk has ${sizeText(bavail * bsize)} free, but the pool needs ${sizeText(needed)} and must leave ${sizeText(kept)}`,
    );
  }
  await runTool('fallocate', ['--length', String(bytes), file]);
  await runTool('sync', [file]);
  if ((await unreservedBytes(file)) > 0)
    throw new Error('its file system cannot reserve space for a file; use --device');
}

/** The loop device of a pool's file; undefined if it has none. */
export async function loopOf(
  file: string,
): Promise<{ readonly device: string; readonly hasDirectIo: boolean } | undefined> {
  const args = ['--list', '--noheadings', '--output', 'NAME,DIO', '--associated', file];
  const [, device, dio] = /^(\S+)\s+(\d)/.exec(await runTool('losetup', args)) ?? [];
  return device === undefined ? undefined : { device, hasDirectIo: dio === '1' };
}

const wholeMib = (bytes: number): number => Math.ceil(bytes / MIB) * MIB;

async function formatFile(pool: Pool, bytes: number): Promise<PoolConfig> {
  if (bytes < POOL_BYTES_MIN) throw new Error(`a pool needs at least ${sizeText(POOL_BYTES_MIN)}`);
  // Copy-on-write under the file would void the reservation.
  if (await isOnBtrfs(pool.dockerRoot))
    throw new Error("Docker's data is on btrfs already; use --directory with a directory there");
  const source = `${pool.path}.img`;
  if ((await ifExists(lstat(source))) !== undefined)
    throw new Error(`${source} exists and may hold data; move or delete it`);
  const temporary = unfinishedFileOf(pool.dockerRoot);
  try {
    await writeFile(temporary, '', { mode: 0o600 });
    await reserve(temporary, wholeMib(bytes));
    await runTool('mkfs.btrfs', ['--quiet', '--nodiscard', '--label', 'skein-pool', temporary]);
    await link(temporary, source);
  } finally {
    await rm(temporary, { force: true });
  }
  return { kind: 'file', source };
}

/** Deletes the file that a crash in `createPool` has left. Waits for a `createPool` that is running. */
export const removeUnfinished = (dockerRoot: string): Promise<void> =>
  changingPool(dockerRoot, () => rm(unfinishedFileOf(dockerRoot), { force: true }));

async function formatDevice(source: string): Promise<PoolConfig> {
  const device = await requireEmptyDevice(source, POOL_BYTES_MIN);
  const uuid = randomUUID();
  await runTool('mkfs.btrfs', ['--quiet', '--label', 'skein-pool', '--uuid', uuid, device]);
  return { kind: 'device', source, uuid };
}

async function useDirectory(pool: Pool, path: string): Promise<PoolConfig> {
  const source = await ifExists(realpath(path));
  if (source === undefined || !(await stat(source)).isDirectory())
    throw new Error(`${path} is not a directory`);
  if (!(await isOnBtrfs(source))) throw new Error(`${path} is not on btrfs; use --size`);
  if (!(await isEmpty(source))) throw new Error(`${path} is not empty; use a new directory in it`);
  if (`${source}/`.startsWith(`${pool.dockerRoot}/`))
    throw new Error(`${path} is in Docker's data directory; use a directory outside it`);
  await requireChecksums(source);
  await mkdir(join(source, 'volumes'), { mode: 0o700 });
  await syncDirectory(source);
  return { kind: 'directory', source };
}

/** Leaves a device as empty as it was, so that the command can be repeated. The pool must have no data. */
async function dismantle(pool: Pool, config: PoolConfig): Promise<void> {
  const { kind, source } = config;
  // Since a reboot, the device may have another path.
  const device = (await pool.isMounted()) ? await mountField(pool.path, 'SOURCE') : source;
  await forget(pool, config);
  if (kind === 'file') await rm(source);
  else if (kind === 'directory') await rmdir(join(source, 'volumes'));
  else await runTool('wipefs', ['--all', '--types', 'btrfs', device]);
}

/** Without its configuration, no other thread mounts it again. */
async function forget(pool: Pool, config: PoolConfig): Promise<void> {
  const { dockerRoot, path } = pool;
  await rm(configFileOf(dockerRoot), { force: true });
  try {
    if (await pool.isMounted()) await runTool('umount', [path]);
  } catch (error) {
    await writeConfig(dockerRoot, config);
    throw error;
  }
  await ifExists(rmdir(path));
  await rm(scriptFileOf(dockerRoot), { force: true });
  await rm(pool.lockFile, { force: true });
  await syncDirectory(dockerRoot);
}

/** Formats and mounts it (POOL5). @param finish if it throws, the pool is removed again */
export const createPool = (
  dockerRoot: string,
  wanted: PoolSource,
  finish?: (pool: Pool) => Promise<void>,
): Promise<void> =>
  changingPool(dockerRoot, async () => {
    const pool = new Pool(dockerRoot);
    const existing = await readConfig(dockerRoot);
    if (existing !== undefined) throw new Error(`it has a pool already, on ${existing.source}`);
    if (!(await isEmpty(pool.path))) throw new Error(`${pool.path} is not empty`);
    if (wanted.kind !== 'file' && !/^\/\P{Cc}*$/u.test(wanted.path))
      throw new Error(`${JSON.stringify(wanted.path)} is not an absolute path`);
    await requireBtrfs();
    let config: PoolConfig;
    if (wanted.kind === 'file') config = await formatFile(pool, wanted.bytes);
    else if (wanted.kind === 'device') config = await formatDevice(wanted.path);
    else config = await useDirectory(pool, wanted.path);
    try {
      await writeScript(dockerRoot, config);
      await writeConfig(dockerRoot, config);
      await pool.requireMounted();
      await finish?.(pool);
    } catch (error) {
      await dismantle(pool, config);
      throw error;
    }
  });

/** Can be repeated after a crash. @param bytes the new size of a file; undefined for a device, which was enlarged */
export const growPool = (dockerRoot: string, bytes: number | undefined): Promise<void> =>
  changingPool(dockerRoot, async () => {
    const pool = new Pool(dockerRoot);
    const { kind, source } = await requireConfig(dockerRoot);
    if (kind === 'directory')
      throw new Error(`it has the size of the file system of ${source}; enlarge that`);
    await pool.requireMounted();
    if (kind === 'file') return whileLocked(source, 'r', () => growFile(pool, source, bytes));
    if (bytes !== undefined)
      throw new Error(`it has the size of ${source}; enlarge the device, and leave out --size`);
    const before = await usageOf(pool.path);
    await btrfs(['filesystem', 'resize', 'max', pool.path]);
    if ((await usageOf(pool.path)).sizeBytes === before.sizeBytes)
      throw new Error(`it already fills ${source}; enlarge the device first`);
  });

/** The caller holds the lock on the file. With the file's own size, it completes a growth that was interrupted. */
export async function growFile(pool: Pool, file: string, bytes: number | undefined): Promise<void> {
  const { size } = await stat(file);
  if (bytes === undefined) throw new Error(`it is a file of ${sizeText(size)}; specify --size`);
  if (wholeMib(bytes) < size) throw new Error(`it has ${sizeText(size)}, and cannot shrink`);
  const loop = await loopOf(file);
  if (loop === undefined) throw new Error(`${file} is not the file that is mounted`);
  await reserve(file, wholeMib(bytes));
  await runTool('losetup', ['--set-capacity', loop.device]);
  await btrfs(['filesystem', 'resize', 'max', pool.path]);
}

async function requireConfig(dockerRoot: string): Promise<PoolConfig> {
  const config = await readConfig(dockerRoot);
  if (config === undefined) throw new Error('it has no pool');
  return config;
}

/**
 * Removes an empty pool. One that cannot be mounted is only forgotten, since it may have data.
 * @returns the file, device or directory if it was left as it is
 */
export const removePool = (dockerRoot: string, pooled: PooledNames): Promise<string | undefined> =>
  changingPool(dockerRoot, async () => {
    const pool = new Pool(dockerRoot);
    const config = await requireConfig(dockerRoot);
    const names = [...(await pooled())].toSorted();
    if (names.length > 0)
      throw new Error(
        `it has the volumes ${names.join(', ')}; move them out of the pool, or remove them`,
      );
    if (!(await pool.isMounted())) {
      await forget(pool, config);
      return config.source;
    }
    for (const path of [pool.volumesPath, pool.removedPath])
      if (!(await isEmpty(path)))
        throw new Error(`${path} has data that no volume uses; see "skein node pool prune"`);
    await ifExists(rmdir(pool.removedPath));
    await dismantle(pool, config);
    return undefined;
  });
