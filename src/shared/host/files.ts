/** File operations that survive a crash or a power failure. */
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { dirname } from 'node:path';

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
};

/** Creates or replaces a file. A crash leaves the old content or the new, and an error leaves no temporary file. */
export async function writeFileAtomic(
  path: string,
  content: string | Uint8Array | ((file: FileHandle) => Promise<unknown>),
  { mode = 0o600, uniqueSuffix }: WriteOptions = {},
): Promise<void> {
  const temporary = `${path}${uniqueSuffix ?? '.new'}`;
  await using file = await open(temporary, uniqueSuffix === undefined ? 'w' : 'wx', mode);
  try {
    await (typeof content === 'function' ? content(file) : file.writeFile(content));
    await file.sync();
    await file.close();
    await rename(temporary, path);
  } catch (error) {
    await rm(temporary, { force: true });
    throw error;
  }
  await syncDirectory(dirname(path));
}
