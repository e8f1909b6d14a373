/** What the directories of this node really hold, without starting the volumes thread (VND52). */
import { opendir, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { readDirectoryState } from '../../../../shared/host/docker/directory-state.ts';
import { isFileError } from '../../../../shared/host/docker/volume-files.ts';
import { FORMER_SUFFIX } from '../../../../shared/model/data/volumes.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { HeldCopy } from '../../../../shared/wire/gen/volume_jobs.ts';
import { dataPathOf } from './sizes.ts';

async function hasFiles(path: string): Promise<boolean> {
  await using directory = await opendir(path);
  return (await directory.read()) !== null;
}

/** @param root the engine's data directory */
export async function heldCopies(root: string): Promise<HeldCopy[]> {
  const copies: HeldCopy[] = [];
  for (const entry of await readdir(join(root, 'volumes'))) {
    const [, name, directory] = /^(.+)\.skein-([\w-]+)$/.exec(entry) ?? [];
    if (name === undefined || directory === undefined) continue;
    try {
      const path = await dataPathOf(root, entry);
      if (directory.endsWith(FORMER_SUFFIX) && (await hasFiles(path)))
        copies.push(HeldCopy.create({ name, directory }));
      // Standby copies have no hyphen in their IDs.
      if (directory.includes('-')) continue;
      const state = await readDirectoryState(path);
      const { capturedAtMs, bytes = 0, verifiedMs, stamp } = state;
      const capturedAt = capturedAtMs === undefined ? undefined : timestampOf(capturedAtMs);
      if (Object.keys(state).length > 0)
        copies.push({
          name,
          directory,
          capturedAt,
          bytes,
          verified: verifiedMs !== undefined,
          stamp,
        });
    } catch (error) {
      // Any job that would change this directory reports the error. The other directories are still reported.
      if (!isFileError(error)) throw error;
    }
  }
  return copies;
}
