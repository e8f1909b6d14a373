/** Blobs in backups. A cluster backup has only the images' records; the blobs are plain files beside it. */
import { constants } from 'node:fs';
import { copyFile, mkdir, open, readdir, rename } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { syncDirectory } from '../../../shared/host/files.ts';
import { PARTIAL } from '../../../shared/lanes/images.ts';
import type { View } from '../../cluster/store/view.ts';
import { blobFileName, blobOfFileName, blobsDirectory } from './files.ts';
import { blobsOf, imageRecords, imageUsers } from './stored.ts';

/** The files of the images that specs, previous specs and live tasks name. A manager that is behind may lack some. */
export function blobFilesInUse(view: View, directory: string): string[] {
  const records = imageRecords(view);
  const users = records.length === 0 ? undefined : imageUsers(view);
  const blobs = blobsOf(records.filter(({ digest }) => users?.has(digest)));
  return blobs.map((blob) => join(directory, blobFileName(blob)));
}

/** The blob files at any depth of a directory. */
export async function findBlobFiles(directory: string): Promise<{ path: string; name: string }[]> {
  return (await readdir(directory, { recursive: true, withFileTypes: true }))
    .filter((entry) => entry.isFile() && blobOfFileName(entry.name) !== undefined)
    .map(({ parentPath, name }) => ({ path: join(parentPath, name), name }));
}

/**
 * Copies the blob files below `from` into the state directory of a manager that is not running, and returns
 * their number. A blob is verified whenever it is read.
 */
export async function importBlobFiles(from: string, stateDir: string): Promise<number> {
  const files = await findBlobFiles(from);
  if (files.length === 0) return 0;
  const directory = blobsDirectory(stateDir);
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const { path, name } of files) {
    const partial = join(directory, `${name}${PARTIAL}`);
    await copyFile(path, partial, constants.COPYFILE_FICLONE);
    await using file = await open(partial, 'r');
    await file.sync();
    await rename(partial, join(directory, name));
  }
  for (const each of [directory, dirname(directory), stateDir]) await syncDirectory(each);
  return files.length;
}
