/** Reads of files that may be missing, and writes that survive a crash or a power failure. */
import { readFileSync } from 'node:fs';
import { type FileHandle, link, open, opendir, readFile, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { codeOf } from '../kit/why.ts';

/** Undefined if the file does not exist. */
export const ifExists = <T>(read: Promise<T>): Promise<T | undefined> =>
  read.catch((error: unknown) => {
    if (codeOf(error) === 'ENOENT') return undefined;
    throw error;
  });

const OUT_OF_REACH: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR', 'EACCES', 'EPERM']);

/** The engine has another view of the file system, or this user may not enter its directory. */
export const isOutOfReach = (error: unknown): boolean => OUT_OF_REACH.has(codeOf(error));

export const readText = (path: string): Promise<string | undefined> =>
  ifExists(readFile(path, 'utf8'));

/** For files of /proc and /sys. */
export function readKernelFile(path: string): string | undefined {
  try {
    return readFileSync(path, 'utf8');
  } catch {
    // The process or group has ended, or is not visible to this user.
    return undefined;
  }
}

/** Also true if the directory does not exist. */
export async function isEmpty(path: string): Promise<boolean> {
  await using directory = await ifExists(opendir(path));
  return directory === undefined || (await directory.read()) === null;
}

/** Makes the creations, renames and removals in a directory durable. */
export async function syncDirectory(path: string): Promise<void> {
  await using directory = await open(path, 'r');
  await directory.sync();
}

type WriteOptions = {
  /** Default: 0o600. The umask applies. */
  readonly mode?: number;
  /** A unique suffix for the temporary file, if there may be several writers. Otherwise it is `PATH.new`. */
  readonly uniqueSuffix?: string;
  /** If false, an existing file is an error with the code EEXIST. */
  readonly overwrite?: boolean;
  /** Called at the last moment. If it throws, the file stays as it is. */
  readonly beforeRename?: () => void;
};

/** Creates or replaces a file. A crash leaves the old content or the new, and an error leaves no temporary file. */
export async function writeFileAtomic(
  path: string,
  content: string | Uint8Array | ((file: FileHandle) => Promise<unknown>),
  { mode = 0o600, uniqueSuffix, overwrite = true, beforeRename }: WriteOptions = {},
): Promise<void> {
  const temporary = `${path}${uniqueSuffix ?? '.new'}`;
  await using file = await open(temporary, uniqueSuffix === undefined ? 'w' : 'wx', mode);
  try {
    await (typeof content === 'function' ? content(file) : file.writeFile(content));
    await file.sync();
    await file.close();
    beforeRename?.();
    await (overwrite ? rename(temporary, path) : link(temporary, path).then(() => rm(temporary)));
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(dirname(path));
}
