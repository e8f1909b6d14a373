/** The writes of a merge. */
import { randomBytes } from 'node:crypto';
import { chmodSync, lchownSync, mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import * as fs from 'node:fs/promises';
import { join, posix } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { type ArchiveEntry, parentOf } from '../../../../../shared/host/file-archive.ts';
import { ifExists } from '../../../../../shared/host/files.ts';
import { type Owner, STATE_DIRECTORY } from '../../../../../shared/model/data/sent-archives.ts';
import { childrenOf } from './container-writes.ts';
import type { Exposed } from './live-covers.ts';
import { KEPT } from '../../../../../shared/host/sent-manifest.ts';
import { moveIn } from './move-in.ts';
import type { OpenDirectory } from './open-directory.ts';
import { privateDirectory, removeIfEmpty } from './private-directory.ts';

const SMALL_BYTES = 64 * 1024;
const BUILT_PER_TURN = 32;

type Children = ReadonlyMap<string, readonly string[]>;

/** Hides `.skein-sent` from the running containers. */
export type Hide = (exposed: Exposed) => Promise<void>;

/** Its name cannot be guessed, because a web server may serve it without the rules that protect the original paths. */
function newKeptDirectory(): string {
  const time = new Date().toISOString().replaceAll(/[-:]/g, '');
  return `${KEPT}/${time}-${randomBytes(12).toString('hex')}`;
}

export class FileWriter {
  readonly #root: OpenDirectory;
  readonly #entries: ReadonlyMap<string, ArchiveEntry>;
  readonly #staging: string;
  /** The host's IDs of the containers' root. */
  readonly #base: Owner;
  readonly #keptIn = newKeptDirectory();
  readonly #hide: Hide | undefined;
  #hidden: Promise<void> | undefined;
  #built = 0;

  /**
   * @param staging an empty directory on the same file system, which no container can reach
   */
  constructor(
    root: OpenDirectory,
    entries: readonly ArchiveEntry[],
    staging: string,
    { base, hide }: { readonly base: Owner; readonly hide: Hide | undefined },
  ) {
    this.#hide = hide;
    this.#root = root;
    this.#entries = new Map(entries.map((entry) => [entry.path, entry]));
    this.#staging = staging;
    this.#base = base;
  }

  /** Builds an entry with these entries below it. Returns the function that puts it in place. */
  async stage(
    parent: OpenDirectory,
    path: string,
    children: Children,
    owner: Owner,
  ): Promise<() => Promise<void>> {
    const staged = join(this.#staging, String(this.#built));
    await this.#build(staged, path, children, owner);
    return () => moveIn(staged, parent, posix.basename(path));
  }

  /** Gives a file or a directory that stays the entry's mode and owner. */
  async setAccess(parent: OpenDirectory, name: string, entry: ArchiveEntry): Promise<void> {
    await using reference = await parent.reference(name);
    const stats = await reference?.stat();
    if (reference === undefined || stats === undefined) return;
    if (entry.kind !== (stats.isDirectory() ? 'directory' : stats.isFile() && 'file')) return;
    const { uid, gid } = this.#ownerOf(entry, stats);
    await fs.chown(`/proc/self/fd/${reference.fd}`, uid, gid);
    await fs.chmod(`/proc/self/fd/${reference.fd}`, entry.mode);
  }

  /** Moves a container's version out of the way, and returns its new path. */
  async keep(parent: OpenDirectory, path: string): Promise<string> {
    const [kept, name] = [`${this.#keptIn}/${path}`, posix.basename(path)];
    await (this.#hidden ??= this.#hideKeptFiles());
    await using directory = await privateDirectory(this.#root, parentOf(kept));
    await fs.rename(parent.at(name), directory.at(name));
    return kept;
  }

  async #hideKeptFiles(): Promise<void> {
    await using state = await privateDirectory(this.#root, STATE_DIRECTORY);
    await this.#hide?.({ top: await this.#root.handle.stat(), state: await state.handle.stat() });
  }

  /** Undoes `keep`. It leaves `.skein-sent`, whose removal would also remove its covers. */
  async restore(kept: string, parent: OpenDirectory): Promise<void> {
    const name = posix.basename(kept);
    await using directory = await privateDirectory(this.#root, parentOf(kept));
    await fs.rename(directory.at(name), parent.at(name));
    for (let path = parentOf(kept); path !== STATE_DIRECTORY; path = parentOf(path)) {
      await using above = await this.#root.descend(parentOf(path));
      if (above === undefined || !(await removeIfEmpty(above.at(posix.basename(path))))) return;
    }
  }

  #ownerOf({ path, owner }: ArchiveEntry, inherited: Owner): Owner {
    // The services' claims decide about the top directory.
    if (path === '') return inherited;
    const idOf = (id: keyof Owner): number =>
      owner?.[id] === undefined ? inherited[id] : owner[id] + this.#base[id];
    return { uid: idOf('uid'), gid: idOf('gid') };
  }

  async #build(at: string, path: string, children: Children, inherited: Owner): Promise<void> {
    const entry = this.#entries.get(path);
    if (entry === undefined) throw new Error(`the archive lacks ${path}`);
    const { kind, mode, data } = entry;
    const owner = this.#ownerOf(entry, inherited);
    // Thousands of small files would spend most of their time in the queue of the thread pool.
    if (kind === 'link') symlinkSync(Buffer.from(data), at);
    else if (kind === 'directory') mkdirSync(at, 0o700);
    else if (data.length <= SMALL_BYTES) writeFileSync(at, data, { flag: 'wx', mode: 0o600 });
    else await fs.writeFile(at, data, { flag: 'wx', mode: 0o600 });
    if (++this.#built % BUILT_PER_TURN === 0) await setImmediate();
    for (const child of children.get(path) ?? [])
      await this.#build(join(at, posix.basename(child)), child, children, owner);
    lchownSync(at, owner.uid, owner.gid);
    if (kind !== 'link') chmodSync(at, mode);
  }
}

/** Gives the directory and the entries at these paths to another owner, as far as they belong to `from`. */
export async function changeOwner(
  root: OpenDirectory,
  paths: Iterable<string>,
  from: Owner,
  to: Owner,
): Promise<void> {
  const children = childrenOf(paths);
  const change = async (path: string): Promise<void> => {
    const stats = await ifExists(fs.lstat(path));
    if (stats?.uid !== from.uid) return;
    await ifExists(fs.lchown(path, to.uid, stats.gid === from.gid ? to.gid : stats.gid));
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
