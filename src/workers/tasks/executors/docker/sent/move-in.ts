/** Moves what was built in the staging directory into a volume. */
import fs from 'node:fs/promises';
import { join } from 'node:path';
import { ifExists } from '../../../../../shared/host/files.ts';
import { codeOf } from '../../../../../shared/kit/why.ts';
import type { OpenDirectory } from './open-directory.ts';

const TEMPORARY = '.skein-incoming';

/**
 * Nothing can be renamed into a subvolume of a pool, so there it is copied. Each file still appears in one step.
 * @param flush a copied file is on disk before it appears
 */
export async function moveIn(
  staged: string,
  parent: OpenDirectory,
  name: string,
  flush = false,
): Promise<void> {
  try {
    await fs.rename(staged, parent.at(name));
  } catch (error) {
    if (codeOf(error) !== 'EXDEV') throw error;
    await copyIn(staged, parent, name, flush);
  }
}

/** A container can change the target at any time, so no call follows a link there. */
async function copyIn(
  staged: string,
  parent: OpenDirectory,
  name: string,
  flush: boolean,
): Promise<void> {
  const stats = await fs.lstat(staged);
  const { uid, gid, mode } = stats;
  if (stats.isDirectory()) {
    await fs.mkdir(parent.at(name), 0o700);
    await using directory = await parent.directory(name);
    if (directory === undefined) throw new Error(`a container has replaced directory ${name}`);
    await directory.handle.chown(uid, gid);
    await directory.handle.chmod(mode);
    for (const child of await fs.readdir(staged))
      await copyIn(join(staged, child), directory, child, flush);
    return;
  }
  const temporary = parent.at(TEMPORARY);
  await ifExists(fs.unlink(temporary));
  if (stats.isSymbolicLink()) {
    await fs.symlink(await fs.readlink(staged, 'buffer'), temporary);
    await fs.lchown(temporary, uid, gid);
  } else {
    await using file = await fs.open(temporary, 'wx', 0o600);
    await file.writeFile(await fs.readFile(staged));
    await file.chown(uid, gid);
    await file.chmod(mode);
    if (flush) await file.sync();
  }
  await fs.rename(temporary, parent.at(name));
}
