/**
 * Extracts an archive that came from a task, and so is untrusted.
 *
 * The archive's first entry becomes `target`, whatever its name. Every other entry must be in a directory
 * that this run has created or checked, and nothing replaces a directory. So no path leads through a
 * symbolic link, whether it came with the archive or was there before. A link at `target` itself is refused
 * and not followed, because an earlier copy from the same task may have created it.
 *
 * The file system is called synchronously: the thread pool would cost several times as much as a small file itself.
 */
import { randomUUID } from 'node:crypto';
import {
  type BigIntStats,
  chmodSync,
  closeSync,
  fchmodSync,
  futimesSync,
  linkSync,
  lstatSync,
  mkdirSync,
  openSync,
  readlinkSync,
  renameSync,
  rmSync,
  symlinkSync,
  unlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import type { Header } from 'tar-stream';
import { readTar } from '../../../../shared/host/docker/tar.ts';
import { linkRefusal } from '../../../../shared/model/tasks/task-access.ts';

export type Copied = {
  /** Files, directories and links. */
  entries: number;
  /** Of the files' content. */
  bytes: number;
  /** Devices, sockets and named pipes, which are not copied. */
  skipped: number;
};

/** An absolute, normalized path, or a function that takes the content of a single file. */
export type Target = string | ((chunk: Buffer) => Promise<void>);

const unsafe = (name: string): Error =>
  new Error(`the archive's entry ${JSON.stringify(name)} leads outside the destination`);

/** Without setuid, setgid and sticky bits. */
const modeOf = ({ mode = 0o644 }: Header): number => mode & 0o777;

class Extraction {
  readonly copied: Copied = { entries: 0, bytes: 0, skipped: 0 };
  readonly #target: Target;
  #root: { readonly parts: readonly string[]; readonly isAbsolute: boolean } | undefined;
  /** With its header if this run created it. */
  readonly #directories = new Map<string, Header | undefined>();
  /** The inodes of the files and links that this run has created. */
  readonly #created = new Set<bigint>();

  constructor(target: Target) {
    this.#target = target;
  }

  async add(header: Header, content: AsyncIterable<Buffer>): Promise<void> {
    const target = this.#target;
    const chunks = this.#counted(content);
    if (typeof target === 'string') await this.#create(target, header, chunks);
    else if (header.type === 'file' && this.copied.entries === 0) {
      for await (const chunk of chunks) await target(chunk);
      this.copied.entries += 1;
    } else if (header.type === 'symlink') {
      throw new Error(linkRefusal(header.name, header.linkname ?? ''));
    } else throw new Error('it is not a regular file; copy it to "-" for a tar archive');
  }

  async #create(target: string, header: Header, chunks: AsyncIterable<Buffer>): Promise<void> {
    const { name, type } = header;
    const linkname = header.linkname ?? '';
    // tar-stream has already replaced the invalid bytes, so the real name is lost.
    if (`${name}${linkname}`.includes('\uFFFD')) {
      throw new Error(
        `${JSON.stringify(name)} has a name or link that is not UTF-8; copy to "-" and extract with tar`,
      );
    }
    const path = this.#pathOf(target, name);
    if (type === 'directory') this.#directory(path, header);
    else if (type === 'file' || type === 'symlink' || type === 'link') {
      const existing = this.#replaceable(path);
      if (path === target && existing?.isSymbolicLink() === true) {
        const leadsTo = readlinkSync(path);
        if (type !== 'symlink' || linkname !== leadsTo) throw new Error(linkRefusal(path, leadsTo));
      }
      if (type === 'file') await replaceFile(path, header, chunks);
      else {
        const original = type === 'link' ? this.#linked(target, header) : undefined;
        if (existing !== undefined) unlinkSync(path);
        if (original === undefined) symlinkSync(linkname, path);
        else linkSync(original, path);
      }
      this.#created.add(lstatSync(path, { bigint: true }).ino);
    } else {
      this.copied.skipped += 1;
      return;
    }
    this.copied.entries += 1;
  }

  /** @throws Error unless the path is free, or holds a file or link from before this run */
  #replaceable(path: string): BigIntStats | undefined {
    const existing = statOf(path);
    if (existing === undefined) return undefined;
    if (!existing.isFile() && !existing.isSymbolicLink()) {
      throw new Error(`${path} exists and is not a regular file`);
    }
    if (this.#created.has(existing.ino)) {
      throw new Error(
        `two names in the copy mean the same file here, ${path}; use a case-sensitive file system`,
      );
    }
    return existing;
  }

  /** Last, and deepest first: a directory's mode may forbid writing in it. */
  finish(): void {
    if (this.copied.entries + this.copied.skipped === 0) throw new Error('the archive is empty');
    for (const [path, header] of [...this.#directories].toReversed()) {
      if (header === undefined) continue;
      if (header.mtime !== undefined) utimesSync(path, header.mtime, header.mtime);
      chmodSync(path, modeOf(header));
    }
  }

  #pathOf(target: string, name: string): string {
    const parts = name.split('/').filter((part) => part !== '' && part !== '.');
    const isAbsolute = name.startsWith('/');
    // Only a copy of "/" has absolute names.
    const root = (this.#root ??= { parts, isAbsolute: isAbsolute && parts.length === 0 });
    const isBelow = root.parts.every((part, at) => parts[at] === part);
    if (!isBelow || parts.includes('..') || (isAbsolute && !root.isAbsolute)) throw unsafe(name);
    const below = parts.slice(root.parts.length);
    if (below.length === 0) return target;
    const path = join(target, ...below);
    if (!this.#directories.has(dirname(path))) throw unsafe(name);
    return path;
  }

  #linked(target: string, { name, linkname }: Header): string {
    const path = this.#pathOf(target, linkname ?? '');
    if (!lstatSync(path).isFile()) throw unsafe(name);
    return path;
  }

  #directory(path: string, header: Header): void {
    const existing = statOf(path);
    if (existing === undefined) mkdirSync(path, 0o700);
    else if (!existing.isDirectory()) throw new Error(`${path} exists and is not a directory`);
    if (!this.#directories.has(path)) this.#directories.set(path, existing ? undefined : header);
  }

  async *#counted(content: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of content) {
      this.copied.bytes += chunk.length;
      yield chunk;
    }
  }
}

const statOf = (path: string): BigIntStats | undefined =>
  lstatSync(path, { bigint: true, throwIfNoEntry: false });

async function writeNew(
  path: string,
  header: Header,
  chunks: AsyncIterable<Buffer>,
): Promise<void> {
  const file = openSync(path, 'wx', 0o600);
  try {
    for await (const chunk of chunks) writeFileSync(file, chunk);
    fchmodSync(file, modeOf(header));
    if (header.mtime !== undefined) futimesSync(file, header.mtime, header.mtime);
  } finally {
    closeSync(file);
  }
}

/** Replaces an existing file only when the new one is complete. */
async function replaceFile(
  path: string,
  header: Header,
  chunks: AsyncIterable<Buffer>,
): Promise<void> {
  const partial = join(dirname(path), `.skein-cp-${randomUUID()}`);
  try {
    await writeNew(partial, header, chunks);
    renameSync(partial, path);
  } catch (error) {
    rmSync(partial, { force: true });
    throw error;
  }
}

export async function unpack(archive: AsyncIterable<Uint8Array>, target: Target): Promise<Copied> {
  const extraction = new Extraction(target);
  await readTar(archive, (header, content) => extraction.add(header, content));
  extraction.finish();
  return extraction.copied;
}
