/** Carries a written single file into its volume, and back out of it (DOC158, DOC159). */
import { createReadStream, existsSync } from 'node:fs';
import {
  chmod,
  chown,
  copyFile,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  writeFile,
} from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { parseFileVolume } from '../../model/data/file-volumes.ts';
import { ifExists, isEmpty, syncDirectory, writeFileAtomic } from '../files.ts';
import { FILE, isChanged, pendingLogOf, SENT, writersRecordOf } from './written-files.ts';

/** A partial copy must not pass for a restored file. No file has this name in its volume. */
const DRAFT = '+draft';

/** Beside the volume's `_data` directory: the path of the file on this node. */
const linkOf = (dataPath: string): string => join(dirname(dataPath), 'skein-file');

/** Undefined until a backup or a task on this node has named the file. The file may be gone. */
export const linkedFileOf = (dataPath: string): Promise<string | undefined> =>
  ifExists(readFile(linkOf(dataPath), 'utf8'));

/** Ignores a path that is no kept file. */
export async function linkFile(dataPath: string, path: string): Promise<void> {
  const isKept = basename(path) === FILE && existsSync(join(dirname(path), SENT));
  if (isKept && (await linkedFileOf(dataPath)) !== path)
    await writeFileAtomic(linkOf(dataPath), path, { mode: 0o600 });
}

/** With its mode and owner. It writes in place, because containers mount a file and not its directory. */
export async function copyWithAccess(path: string, copy: string): Promise<void> {
  const { mode, uid, gid } = await stat(path);
  await writeFile(copy, createReadStream(path), { mode: 0o600, flush: true });
  if (process.getuid?.() === 0) await chown(copy, uid, gid);
  await chmod(copy, mode & 0o777);
}

/** Call before the volume's data is set aside, so that `volume revert` brings the file back. No container may use it. */
export async function fillWithFile(volume: string, dataPath: string): Promise<void> {
  const base = parseFileVolume(volume)?.base;
  const path = base && (await linkedFileOf(dataPath));
  if (base === undefined || path === undefined || ![path, dataPath].every(existsSync)) return;
  const draft = join(dataPath, DRAFT);
  await rm(draft, { force: true });
  if (!(await isEmpty(dataPath))) return;
  await copyWithAccess(path, draft);
  await rename(draft, join(dataPath, base));
}

/** The file that waits in the volume for the next start. */
export async function restoredFileIn(dataPath: string): Promise<string | undefined> {
  const entries = (await ifExists(readdir(dataPath, { withFileTypes: true }))) ?? [];
  const entry = entries.find((each) => each.isFile() && each.name !== DRAFT);
  return entry && join(dataPath, entry.name);
}

/** Replaces the file by a restored one, if the volume has any. It can be repeated after a crash. */
export async function takeRestored(dataPath: string, path: string): Promise<void> {
  const restored = await restoredFileIn(dataPath);
  if (restored === undefined) return;
  // Only a linked file was set aside with the volume.
  if ((await linkedFileOf(dataPath)) !== path && isChanged(path))
    await copyFile(path, `${path}.replaced-${Math.floor((await stat(path)).mtimeMs)}`);
  await linkFile(dataPath, path);
  // The logs of earlier containers belong to the replaced database.
  for (const each of [writersRecordOf(path), pendingLogOf(path)]) await rm(each, { force: true });
  await copyWithAccess(restored, path);
  await rm(restored);
  await syncDirectory(dataPath);
}
