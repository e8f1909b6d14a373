/**
 * Finds the files that changed since an earlier pass. Size and modification time, which rsync compares, miss a file
 * that is rewritten with both unchanged. A program cannot set a file's ctime, so that is compared instead.
 */
import { createHash } from 'node:crypto';
import { type BigIntStats, lstatSync, readdirSync, readlinkSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { codeOf } from '../../shared/kit/why.ts';
import { syncFileSystem } from './programs.ts';

/** Some file systems store whole seconds, and the kernel's file clock lags by a tick. */
const CTIME_SLACK_MS = 1100;
/** A threshold varies by this much between two calls. No file may be too new for one pass and too old for the next. */
const JITTER_MS = 50;
const ENTRIES_PER_TURN = 500;
/** A survey lists the files from this size on, whether or not they have changed. */
export const LARGE_BYTES = 8 << 20;

/** A time after which every write changes a ctime. */
export type Mark = {
  readonly atMs: number;
  /** The wall clock minus the monotonic one. It drops when the clock is set back. */
  readonly clockOffsetMs: number;
};

/** What a later pass needs to know about this one. Paths are relative, with one character for each byte. */
export type Baseline = {
  readonly mark: Mark;
  /** Inodes by path. Renaming a directory does not change the ctime of its files. */
  readonly directories: ReadonlyMap<string, bigint>;
};

/** Anything but a directory. */
export type ListedFile = {
  readonly path: string;
  readonly ctimeMs: number;
  readonly size: number;
  readonly isSparse: boolean;
};

export type Survey = Baseline & {
  /** `recent` has the files with a ctime from this time on. */
  readonly sinceMs: number;
  readonly recent: readonly ListedFile[];
  readonly large: readonly ListedFile[];
  /** A hash of all names, types, sizes and targets of symbolic links. */
  readonly listing: string;
  /** Of all entries and the top directory, in nanoseconds. */
  readonly ctimeSum: bigint;
  /** The latest ctime of a directory. */
  readonly directoriesCtimeMs: number;
  /** The latest ctime below the top directory, whose own changes when it is renamed; 0 if that is empty. */
  readonly writtenMs: number;
  /** On disk. */
  readonly bytes: number;
  /** The sum of the files' lengths. */
  readonly length: number;
  readonly largestFile: number;
  readonly hasHardLinks: boolean;
};

export type Changes = {
  /** New or renamed directories. All that is in them counts as changed. */
  readonly trees: ReadonlySet<string>;
  /** The changed files outside of those. */
  readonly files: readonly ListedFile[];
  /** The paths of both. */
  readonly paths: readonly string[];
  readonly length: number;
};

export const markNow = (): Mark => ({
  atMs: Date.now(),
  clockOffsetMs: Date.now() - performance.now(),
});

/** A write through mmap changes the ctime only if its page was clean, so all pages are written out. */
export async function markAndFlush(path: string, signal: AbortSignal): Promise<Mark> {
  const mark = markNow();
  await syncFileSystem(path, signal);
  return mark;
}

/** A file with an earlier ctime has not changed since the mark. */
export const thresholdOf = (mark: Mark, now: Mark = markNow()): number =>
  mark.atMs - CTIME_SLACK_MS + Math.min(0, now.clockOffsetMs - mark.clockOffsetMs);

/** If not, the next pass finds the file changed, or gone. */
export const isSettledSince = (
  mark: Mark,
  stats: { readonly ctimeMs: number | bigint } | undefined,
): boolean => stats !== undefined && stats.ctimeMs < thresholdOf(mark) + JITTER_MS;

export const baselineOf = ({ mark, directories }: Survey): Baseline => ({ mark, directories });

/** `ELOOP`: a symbolic link has taken the place. `EINVAL`: something else has taken the place of one. */
const GONE = new Set<unknown>(['ENOENT', 'ENOTDIR', 'ELOOP', 'EINVAL']);

/** A running task may delete or replace anything at any time. */
export function unlessGone<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (GONE.has(codeOf(error))) return undefined;
    throw error;
  }
}

/** Returns a function that makes the paths of a survey absolute. */
export function pathsIn(root: string): (path: string) => Buffer {
  const prefix = Buffer.from(`${root}/`).toString('latin1');
  return (path) => Buffer.from(prefix + path, 'latin1');
}

export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf('/'));

/** The directories that contain the path, without the top one. */
export function ancestorsOf(path: string): string[] {
  const all: string[] = [];
  for (let at = parentOf(path); at.includes('/'); at = parentOf(at)) all.push(at);
  return all;
}

export const isWithin = (trees: ReadonlySet<string>, path: string): boolean =>
  trees.size > 0 && ancestorsOf(path).some((each) => trees.has(each));

/** More than a sixteenth of it is holes. A small file may be stored in its inode. */
const isSparse = ({ size, blocks }: BigIntStats): boolean =>
  size > 4096n && blocks * 512n < size - size / 16n;

/** The type, with a file's size or a link's target. */
function describe(stats: BigIntStats, path: () => Buffer): string {
  if (stats.isFile()) return `file ${stats.size}`;
  if (stats.isSymbolicLink()) return `link ${unlessGone(() => readlinkSync(path(), 'latin1'))}`;
  return `type ${stats.mode >> 12n}`;
}

/** @param baselines those that the survey will be compared with */
export function survey(
  root: string,
  mark: Mark,
  baselines: readonly Baseline[],
  signal: AbortSignal,
): Promise<Survey> {
  const sinceMs = Math.min(...baselines.map((each) => thresholdOf(each.mark))) - CTIME_SLACK_MS;
  return surveySince(root, mark, sinceMs, signal);
}

export async function surveySince(
  root: string,
  mark: Mark,
  sinceMs: number,
  signal: AbortSignal,
): Promise<Survey> {
  const absolute = pathsIn(root);
  const top = lstatSync(root, { bigint: true });
  const directories = new Map([['.', top.ino]]);
  const listed: ListedFile[] = [];
  const linked = new Set<bigint>();
  const listing = createHash('sha256');
  let directoriesCtimeMs = Number(top.ctimeMs);
  let ctimeSum = top.ctimeNs;
  let [entries, bytes, length, largestFile, writtenMs] = [0, 0, 0, 0, 0];
  for (const directory of directories.keys()) {
    const names = unlessGone(() => readdirSync(absolute(directory), 'latin1')) ?? [];
    for (const name of names.toSorted()) {
      if ((entries += 1) % ENTRIES_PER_TURN === 0) await nextTurn(undefined, { signal });
      const path = `${directory}/${name}`;
      const stats = unlessGone(() => lstatSync(absolute(path), { bigint: true }));
      if (stats === undefined) continue;
      const [ctimeMs, size] = [Number(stats.ctimeMs), Number(stats.size)];
      listing.update(`${path}\0${describe(stats, () => absolute(path))}\0`, 'latin1');
      ctimeSum += stats.ctimeNs;
      writtenMs = Math.max(writtenMs, ctimeMs);
      if (stats.isDirectory()) {
        directories.set(path, stats.ino);
        directoriesCtimeMs = Math.max(directoriesCtimeMs, ctimeMs);
      } else if (ctimeMs >= sinceMs || size >= LARGE_BYTES) {
        listed.push({ path, ctimeMs, size, isSparse: isSparse(stats) });
      }
      if (linked.has(stats.ino)) continue;
      bytes += Number(stats.blocks) * 512;
      if (stats.isDirectory()) continue;
      if (stats.nlink > 1n) linked.add(stats.ino);
      length += size;
      largestFile = Math.max(largestFile, size);
    }
  }
  return {
    mark,
    directories,
    sinceMs,
    recent: listed.filter(({ ctimeMs }) => ctimeMs >= sinceMs),
    large: listed.filter(({ size }) => size >= LARGE_BYTES),
    listing: listing.digest('base64'),
    ctimeSum,
    directoriesCtimeMs,
    writtenMs,
    bytes,
    length,
    largestFile,
    hasHardLinks: linked.size > 0,
  };
}

/** Undefined if every file may have changed. */
export function changesSince(baseline: Baseline | undefined, now: Survey): Changes | undefined {
  if (baseline === undefined) return undefined;
  const thresholdMs = thresholdOf(baseline.mark);
  const replaced = [...now.directories]
    .filter(([path, inode]) => baseline.directories.get(path) !== inode)
    .map(([path]) => path);
  if (thresholdMs < now.sinceMs || replaced.includes('.')) return undefined;
  const changed = now.recent.filter(({ ctimeMs }) => ctimeMs >= thresholdMs);
  const all = new Set(replaced);
  const trees = new Set(replaced.filter((path) => !isWithin(all, path)));
  const files = changed.filter(({ path }) => !isWithin(trees, path));
  return {
    trees,
    files,
    paths: [...trees, ...files.map(({ path }) => path)],
    length: changed.reduce((sum, { size }) => sum + size, 0),
  };
}
