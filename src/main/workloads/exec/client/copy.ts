/** Copies files between this machine and a task, by the rules of `cp -r`. */
import { isUtf8 } from 'node:buffer';
import { createReadStream, lstatSync, readFileSync } from 'node:fs';
import { lstat, readdir, readlink, realpath, stat } from 'node:fs/promises';
import { basename, join, posix, resolve } from 'node:path';
import { finished, pipeline } from 'node:stream/promises';
import type { Pack } from 'tar-stream';
import { TaskStream, type WithAccess } from '../../../../shared/client/access.ts';
import { ClientError } from '../../../../shared/client/errors.ts';
import { joinBytes } from '../../../../shared/kit/batcher.ts';
import { ACCESS_LIMITS } from '../../../../shared/model/tasks/task-access.ts';
import type { Copied } from './unpack.ts';
import { wholeArchive } from './whole-archive.ts';

export type CopyOptions = {
  readonly taskId: string;
  /** In the task. */
  readonly path: string;
  readonly localPath: string;
  readonly signal?: AbortSignal;
};

/** Smaller files are read at once, and gathered up to this size. */
const PIECE_BYTES = 256 << 10;

/** A source that ends in `/.` means the directory's content. So does one without a name of its own. */
const meansContent = (path: string): boolean => ['', '.', '..'].includes(posix.basename(path));

/** A tar archive of a file or directory in a task. It is the task's own data: extract it with care. */
export async function* readArchive(
  cluster: WithAccess,
  { taskId, path, signal }: Omit<CopyOptions, 'localPath'>,
): AsyncGenerator<Uint8Array, void> {
  const stream = new TaskStream(cluster, 'CopyFrom', { taskId, path }, signal);
  for await (const { data } of stream.output()) yield data;
}

/** Writes nothing outside `localPath`, whatever the task sends. */
export async function copyFromTask(cluster: WithAccess, options: CopyOptions): Promise<Copied> {
  const { path, localPath } = options;
  const isDirectory = (await stat(localPath).catch(() => undefined))?.isDirectory() === true;
  if (!isDirectory && localPath.endsWith('/') && !meansContent(path)) {
    throw new ClientError('refused', `${localPath} is not a directory`);
  }
  const name = meansContent(path) ? '' : posix.basename(path);
  const target = isDirectory ? join(await realpath(localPath), name) : resolve(localPath);
  const { unpack } = await import('./unpack.ts');
  return await unpack(readArchive(cluster, options), target);
}

/** Passes on the content of one regular file of a task. */
export async function readFileInTask(
  cluster: WithAccess,
  options: Omit<CopyOptions, 'localPath'>,
  write: (chunk: Buffer) => Promise<void>,
): Promise<void> {
  const { unpack } = await import('./unpack.ts');
  await unpack(readArchive(cluster, options), write);
}

/** Extracts a tar archive into a directory of a task. */
export async function writeArchive(
  cluster: WithAccess,
  { taskId, path, signal }: Omit<CopyOptions, 'localPath'>,
  archive: AsyncIterable<Uint8Array>,
): Promise<void> {
  const stream = new TaskStream(cluster, 'CopyTo', { taskId, path }, signal);
  let sending: Promise<void> | undefined;
  for await (const { isDirectory } of stream.output()) {
    if (sending !== undefined) continue;
    if (!isDirectory) throw new ClientError('refused', `${path} is not a directory`);
    sending = stream.send(wholeArchive(archive));
  }
}

export async function copyToTask(cluster: WithAccess, options: CopyOptions): Promise<Copied> {
  const { taskId, path, localPath, signal } = options;
  await lstat(localPath);
  const { default: tar } = await import('tar-stream');
  const copied = { entries: 0, bytes: 0, skipped: 0 };
  const stream = new TaskStream(cluster, 'CopyTo', { taskId, path }, signal);
  const pack = tar.pack();
  let sending: Promise<void> | undefined;
  try {
    for await (const { isDirectory } of stream.output()) {
      if (sending !== undefined) continue;
      const isContent = meansContent(localPath);
      if (!isDirectory && path.endsWith('/') && !isContent) {
        throw new ClientError('refused', `${path} is not a directory`);
      }
      const inside = isContent ? '.' : basename(localPath);
      sending = stream.send(inPieces(pack));
      addTree(pack, localPath, isDirectory ? inside : posix.basename(path), copied).then(
        () => pack.finalize(),
        (error: Error) => pack.destroy(error),
      );
    }
  } finally {
    pack.destroy();
  }
  return copied;
}

/** Joins the headers and small files of an archive, which would otherwise be a request each. */
async function* inPieces(archive: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const parts: Uint8Array[] = [];
  let length = 0;
  for await (const part of archive) {
    parts.push(part);
    length += part.length;
    if (length < PIECE_BYTES && part.length < ACCESS_LIMITS.chunkBytes) continue;
    yield joinBytes(parts.splice(0));
    length = 0;
  }
  yield joinBytes(parts);
}

function textOf(name: Buffer, path: string): string {
  if (isUtf8(name)) return name.toString();
  const text = `${path} has a name or link that is not UTF-8; pack it with tar and copy from "-"`;
  throw new ClientError('refused', text);
}

/** Small files are read synchronously: the thread pool would cost several times as much as the reads. */
async function addTree(pack: Pack, path: string, name: string, copied: Copied): Promise<void> {
  const stats = lstatSync(path);
  const common = { name, mode: stats.mode & 0o777, mtime: stats.mtime };
  if (stats.isFile() && stats.size <= PIECE_BYTES) {
    const content = readFileSync(path);
    await finished(pack.entry({ ...common, type: 'file' }, content));
    copied.bytes += content.length;
  } else if (stats.isFile()) {
    const entry = pack.entry({ ...common, type: 'file', size: stats.size });
    await pipeline(createReadStream(path, { highWaterMark: PIECE_BYTES }), entry);
    copied.bytes += stats.size;
  } else if (stats.isSymbolicLink()) {
    const linkname = textOf(await readlink(path, 'buffer'), path);
    await finished(pack.entry({ ...common, type: 'symlink', linkname }, ''));
  } else if (stats.isDirectory()) {
    // An entry for "." would change the owner and mode of the destination.
    if (name !== '.') await finished(pack.entry({ ...common, type: 'directory' }, ''));
    for (const bytes of await readdir(path, 'buffer')) {
      const child = textOf(bytes, `${path}/${bytes.toString()}`);
      await addTree(pack, `${path}/${child}`, posix.join(name, child), copied);
    }
  } else {
    copied.skipped += 1;
    return;
  }
  copied.entries += 1;
}
