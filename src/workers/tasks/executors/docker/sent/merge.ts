/** The three-way update of a directory: from what was sent before to an archive, beside what containers wrote (SENT2). */
import { chmodSync, lchownSync, mkdirSync, type Stats, symlinkSync, writeFileSync } from 'node:fs';
import * as fs from 'node:fs/promises';
import { join, posix } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { type ArchiveEntry, parentOf } from '../../../../../shared/host/file-archive.ts';
import { ifExists } from '../../../../../shared/host/files.ts';
import { codeOf } from '../../../../../shared/kit/why.ts';
import { ARCHIVE_LIMITS, type Owner } from '../../../../../shared/model/sent-archives.ts';
import { ABSENT, contentIn, contentOf, type Manifest, signatureOf } from './manifest.ts';
import { moveIn } from './move-in.ts';
import type { OpenDirectory } from './open-directory.ts';

export type MergeTools = {
  /** An empty directory on the same file system, which no container can reach. */
  readonly staging: string;
  /** Converts a container's IDs to the host's. */
  readonly onHost: (owner: Owner) => Owner;
  /** Moves a container's version of this path out of the way. */
  readonly keep: (from: string, path: string) => Promise<void>;
};

const NAME_BYTES_MAX = 255;
const SMALL_BYTES = 64 * 1024;
const BUILT_PER_TURN = 32;

const childrenOf = (paths: Iterable<string>): ReadonlyMap<string, readonly string[]> =>
  Map.groupBy(
    Iterator.from(paths).filter((path) => path !== ''),
    parentOf,
  );

/** Undefined for anything that cannot have been sent, and for a file that is being written. */
async function contentAt(
  parent: OpenDirectory,
  name: string,
  stats: Stats,
): Promise<string | undefined> {
  if (stats.isDirectory()) return 'directory';
  if (stats.isSymbolicLink())
    return contentOf('link', await fs.readlink(parent.at(name), 'buffer'));
  const data = await parent.read(name, ARCHIVE_LIMITS.bytes);
  const content = data && contentOf('file', data);
  const after = await ifExists(fs.lstat(parent.at(name)));
  return after?.ino === stats.ino && after.ctimeMs === stats.ctimeMs ? content : undefined;
}

/** Returns false if containers have put something into it. */
async function removeIfEmpty(path: string): Promise<boolean> {
  try {
    await fs.rmdir(path);
    return true;
  } catch (error) {
    if (codeOf(error) === 'ENOTEMPTY' || codeOf(error) === 'EBUSY') return false;
    throw error;
  }
}

export class Merge {
  /** What the manifest must say before the first change, so that an interrupted update can be continued or undone. */
  readonly during: Manifest['sent'];
  readonly after: Manifest['sent'];
  readonly #before: Manifest['sent'];
  readonly #entries: ReadonlyMap<string, ArchiveEntry>;
  readonly #children: ReadonlyMap<string, readonly string[]>;
  readonly #changed = new Set<string>();
  /** By directory: its entries that have changed, or that contain a change. */
  readonly #toVisit: ReadonlyMap<string, readonly string[]>;
  readonly #tools: MergeTools;
  #staged = 0;
  #built = 0;

  constructor(before: Manifest['sent'], entries: readonly ArchiveEntry[], tools: MergeTools) {
    this.#before = before;
    this.#tools = tools;
    this.#entries = new Map(entries.map((entry) => [entry.path, entry]));
    this.#children = childrenOf(this.#entries.keys());
    this.after = new Map(entries.map((entry) => [entry.path, [signatureOf(entry)]]));
    const during = new Map<string, readonly string[]>();
    const toVisit = new Set<string>();
    for (const path of new Set([...before.keys(), ...this.after.keys()])) {
      const all = new Set([before, this.after].flatMap((each) => each.get(path) ?? ABSENT));
      during.set(path, [...all]);
      if (all.size === 1) continue;
      this.#changed.add(path);
      for (let at = path; at !== '' && !toVisit.has(at); at = parentOf(at)) toVisit.add(at);
    }
    this.during = during;
    this.#toVisit = childrenOf(toVisit);
  }

  async applyTo(directory: OpenDirectory, path = ''): Promise<void> {
    const entry = this.#entries.get(path);
    if (entry?.kind === 'directory' && this.#changed.has(path))
      await directory.handle.chmod(entry.mode);
    const owner = await directory.handle.stat();
    for (const child of this.#toVisit.get(path) ?? []) await this.#visit(directory, child, owner);
  }

  async #visit(parent: OpenDirectory, path: string, parentOwner: Owner): Promise<void> {
    const name = posix.basename(path);
    const entry = this.#entries.get(path);
    // Other systems allow longer names. The update that brought this one has failed.
    if (entry === undefined && Buffer.byteLength(name) > NAME_BYTES_MAX) return;
    {
      await using directory = await parent.directory(name);
      if (directory !== undefined) await this.applyTo(directory, path);
      if (directory !== undefined && entry?.kind === 'directory') return;
    }
    const stats = await ifExists(fs.lstat(parent.at(name)));
    // An entrypoint may have given the files to another user.
    const isSuccessor = stats?.isFile() === true && this.#before.has(path);
    const staged = join(this.#tools.staging, String(this.#staged++));
    if (entry !== undefined) await this.#build(staged, entry, isSuccessor ? stats : parentOwner);
    if (stats !== undefined) await this.#makeRoom(parent, path, stats);
    if (entry !== undefined) await moveIn(staged, parent, name);
  }

  /** Removes what was sent to this path. A container's version is left alone, unless the archive needs its place. */
  async #makeRoom(parent: OpenDirectory, path: string, stats: Stats): Promise<void> {
    const name = posix.basename(path);
    const entry = this.#entries.get(path);
    const content = await contentAt(parent, name, stats);
    const isOurs = this.during.get(path)?.some((each) => contentIn(each) === content) === true;
    if (stats.isDirectory()) {
      if ((isOurs || entry !== undefined) && (await removeIfEmpty(parent.at(name)))) return;
    } else if (isOurs) {
      // A rename replaces a file without a moment in which it is missing.
      if (entry === undefined || entry.kind === 'directory') await fs.unlink(parent.at(name));
      return;
    }
    if (entry !== undefined) await this.#tools.keep(parent.at(name), path);
  }

  async #build(at: string, entry: ArchiveEntry, inherited: Owner): Promise<void> {
    const { kind, mode, data, path } = entry;
    const owner = entry.owner === undefined ? inherited : this.#tools.onHost(entry.owner);
    // Thousands of small files would spend most of their time in the queue of the thread pool.
    if (kind === 'link') symlinkSync(Buffer.from(data), at);
    else if (kind === 'directory') mkdirSync(at, 0o700);
    else if (data.length <= SMALL_BYTES) writeFileSync(at, data, { flag: 'wx', mode: 0o600 });
    else await fs.writeFile(at, data, { flag: 'wx', mode: 0o600 });
    if (++this.#built % BUILT_PER_TURN === 0) await setImmediate();
    for (const child of this.#children.get(path) ?? []) {
      const below = this.#entries.get(child);
      if (below !== undefined) await this.#build(join(at, posix.basename(child)), below, owner);
    }
    lchownSync(at, owner.uid, owner.gid);
    if (kind !== 'link') chmodSync(at, mode);
  }
}

/** Gives the directory and the entries at these paths to another owner, as far as they belong to the user `from`. */
export async function changeOwner(
  root: OpenDirectory,
  paths: Iterable<string>,
  from: number,
  { uid, gid }: Owner,
): Promise<void> {
  const children = childrenOf(paths);
  const change = async (path: string): Promise<void> => {
    if ((await ifExists(fs.lstat(path)))?.uid === from) await ifExists(fs.lchown(path, uid, gid));
  };
  const walk = async (directory: OpenDirectory, path: string): Promise<void> => {
    for (const child of children.get(path) ?? []) {
      const name = posix.basename(child);
      await change(directory.at(name));
      await using below = children.has(child) ? await directory.directory(name) : undefined;
      if (below !== undefined) await walk(below, child);
    }
  };
  await walk(root, '');
  await change(root.at('.'));
}
