/** Creates directories in a volume, where a container may have been first. */
import * as fs from 'node:fs/promises';
import { posix } from 'node:path';
import { parentOf } from '../../../../../shared/host/file-archive.ts';
import { codeOf } from '../../../../../shared/kit/why.ts';
import type { OpenDirectory } from './open-directory.ts';

export const createIfMissing = (creation: Promise<unknown>): Promise<boolean> =>
  creation.then(
    () => true,
    (error: unknown) => {
      if (codeOf(error) === 'EEXIST') return false;
      throw error;
    },
  );

/** It belongs to the volume's owner, so that a service can copy or chown its whole directory. */
export async function privateDirectory(root: OpenDirectory, path: string): Promise<OpenDirectory> {
  await using above = path.includes('/') ? await privateDirectory(root, parentOf(path)) : undefined;
  const [parent, name] = [above ?? root, posix.basename(path)];
  const { uid, gid } = await root.handle.stat();
  if (await createIfMissing(fs.mkdir(parent.at(name), 0o700)))
    await fs.lchown(parent.at(name), uid, gid);
  const directory = await parent.directory(name);
  if (directory !== undefined) return directory;
  throw new Error(`a container has put a file or a link in the place of ${name}; delete it`);
}

/** Returns false if containers have put something into it. */
export async function removeIfEmpty(path: string): Promise<boolean> {
  try {
    await fs.rmdir(path);
    return true;
  } catch (error) {
    if (codeOf(error) === 'ENOTEMPTY' || codeOf(error) === 'EBUSY') return false;
    throw error;
  }
}
