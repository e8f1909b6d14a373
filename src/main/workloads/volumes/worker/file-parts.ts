/** The leader's orders for a changed file: to copy it to its task's new node (BIND34), or to delete it (PRV6). */
import { createReadStream, existsSync } from 'node:fs';
import { chmod, chown, copyFile, open, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import {
  APPLIED,
  awaitsLog,
  FILE,
  isChanged,
  keptPathOf,
  SENT,
  SENT_OWNER,
} from '../../../../shared/host/docker/written-files.ts';
import { type FileAccess, FilePart } from '../../../../shared/wire/gen/volumes.ts';

/** Well below the size limit of a message. */
const PART_BYTES = 1024 * 1024;

async function accessOf(path: string): Promise<FileAccess> {
  const record = async (name: string): Promise<string> => {
    const file = join(dirname(path), name);
    return existsSync(file) ? await readFile(file, 'utf8') : '';
  };
  const { mode, uid, gid } = await stat(path);
  return { mode, uid, gid, applied: await record(APPLIED), sentOwner: await record(SENT_OWNER) };
}

/** With the records, the task's start changes the mode or owner exactly if it would have on the old node. */
async function setAccess(path: string, access: FileAccess): Promise<void> {
  if (process.getuid?.() === 0) await chown(path, access.uid, access.gid);
  // No other node may create a setuid program here.
  await chmod(path, access.mode & 0o777);
  await writeFile(join(dirname(path), APPLIED), access.applied, { flush: true });
  await writeFile(join(dirname(path), SENT_OWNER), access.sentOwner, { flush: true });
}

const hasKeptFile = (root: string, path: string): boolean =>
  new RegExp(`^[0-9a-f]+/${FILE}$`).test(relative(root, path)) && existsSync(path);

export async function removeFile(root: string, { path }: FilePart): Promise<void> {
  if (hasKeptFile(root, path)) await rm(dirname(path), { recursive: true, force: true });
}

/** Undefined if this node no longer has the file. */
export async function readPart(
  root: string,
  { path, offset }: FilePart,
): Promise<FilePart | undefined> {
  if (!hasKeptFile(root, path)) return undefined;
  if (awaitsLog(path)) throw new Error(`the SQLite log of ${path} has not been applied yet`);
  const sent = await readFile(join(dirname(path), SENT), 'utf8');
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(PART_BYTES), 0, PART_BYTES, offset);
  const data = buffer.subarray(0, bytesRead);
  const isLast = bytesRead < PART_BYTES;
  const access = isLast ? await accessOf(path) : undefined;
  return FilePart.create({ sent, offset, data, isLast, access });
}

/** The last part replaces the file that a task has prepared. Changes that it had here are kept beside it. */
export async function writePart(root: string, part: FilePart): Promise<FilePart> {
  const path = keptPathOf(root, part.stack, part.name, part.sent);
  const draft = `${path}.incoming`;
  await writeFile(draft, part.data, { flag: part.offset === 0 ? 'w' : 'a', mode: 0o600 });
  if (part.isLast) {
    const { mtimeMs } = await stat(path);
    if (isChanged(path)) await copyFile(path, `${path}.replaced-${Math.floor(mtimeMs)}`);
    // In place, because containers mount the file and not its directory.
    await writeFile(path, createReadStream(draft), { flush: true });
    if (part.access !== undefined) await setAccess(path, part.access);
    await rm(draft);
  }
  return FilePart.create({ path });
}
