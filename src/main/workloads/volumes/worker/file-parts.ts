/** Reads and writes the parts of a changed file that follows its task to another node (BIND34). */
import { createReadStream, existsSync } from 'node:fs';
import { copyFile, open, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import {
  awaitsLog,
  FILE,
  isChanged,
  keptPathOf,
  SENT,
} from '../../../../shared/host/docker/written-files.ts';
import { FilePart } from '../../../../shared/wire/gen/volumes.ts';

/** Well below the size limit of a message. */
const PART_BYTES = 1024 * 1024;

/** Undefined if this node no longer has the file. */
export async function readPart(
  root: string,
  { path, offset }: FilePart,
): Promise<FilePart | undefined> {
  if (!new RegExp(`^[0-9a-f]+/${FILE}$`).test(relative(root, path)) || !existsSync(path))
    return undefined;
  if (awaitsLog(path)) throw new Error(`the SQLite log of ${path} has not been applied yet`);
  const sent = await readFile(join(dirname(path), SENT), 'utf8');
  await using file = await open(path);
  const { buffer, bytesRead } = await file.read(Buffer.alloc(PART_BYTES), 0, PART_BYTES, offset);
  const data = buffer.subarray(0, bytesRead);
  return FilePart.create({ sent, offset, data, isLast: bytesRead < PART_BYTES });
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
    await rm(draft);
  }
  return FilePart.create({ path });
}
