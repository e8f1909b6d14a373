/**
 * A directory that containers can change at any time. Entries are reached through its descriptor and links are never
 * followed, so a container cannot lead this process out of the volume.
 */
import { constants } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { codeOf } from '../../../../../shared/kit/why.ts';

/** Refers to a file without opening it, which could act on a device. The same on x64 and arm64. */
const O_PATH = 0o10_000_000;

const ABSENT: ReadonlySet<unknown> = new Set(['ENOENT', 'ENOTDIR', 'ELOOP']);

async function openIfPresent(path: string, flags: number): Promise<FileHandle | undefined> {
  try {
    return await open(path, flags | constants.O_NOFOLLOW);
  } catch (error) {
    if (ABSENT.has(codeOf(error))) return undefined;
    throw error;
  }
}

export class OpenDirectory implements AsyncDisposable {
  readonly handle: FileHandle;

  private constructor(handle: FileHandle) {
    this.handle = handle;
  }

  /** @param path must not be under a container's control */
  static async open(path: string): Promise<OpenDirectory> {
    return new OpenDirectory(await open(path, constants.O_DIRECTORY));
  }

  /** For calls that do not follow a link in the last component, such as `lstat`, `rename` and `lchown`. */
  at(name: string): string {
    return `/proc/self/fd/${this.handle.fd}/${name}`;
  }

  /** Undefined if the entry is missing or is no directory. */
  async directory(name: string): Promise<OpenDirectory | undefined> {
    const handle = await openIfPresent(this.at(name), constants.O_DIRECTORY);
    return handle && new OpenDirectory(handle);
  }

  /** As `directory`, for a relative path. The empty path opens this directory again. */
  async descend(path: string): Promise<OpenDirectory | undefined> {
    const [name = '', ...below] = path.split('/');
    if (below.length === 0) return this.directory(name || '.');
    await using directory = await this.directory(name);
    return await directory?.descend(below.join('/'));
  }

  /** Refers to an entry of any kind, which is then at `/proc/self/fd/FD`. Undefined if it is missing. */
  reference(name: string): Promise<FileHandle | undefined> {
    return openIfPresent(this.at(name), O_PATH);
  }

  /** Undefined if the entry is missing, is no regular file, or is larger. */
  async read(name: string, bytesMax: number): Promise<Buffer | undefined> {
    await using reference = await this.reference(name);
    const stats = await reference?.stat();
    if (reference === undefined || stats?.isFile() !== true || stats.size > bytesMax)
      return undefined;
    await using file = await open(`/proc/self/fd/${reference.fd}`);
    const { buffer, bytesRead } = await file.read(Buffer.alloc(stats.size), 0, stats.size, 0);
    return buffer.subarray(0, bytesRead);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.handle.close();
  }
}
