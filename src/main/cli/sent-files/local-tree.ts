/** Reads a source of this machine into the entries of an archive. Links stay links, as in a bind mount (REM12, REM13). */
import * as fs from 'node:fs';
import { join, posix } from 'node:path';
import {
  type ArchiveEntry,
  dataDigestOf,
  EMPTY_DIRECTORY,
  isEntryPath,
  modeBitsOf,
  parentOf,
} from '../../../shared/host/file-archive.ts';
import { codeOf } from '../../../shared/kit/why.ts';
import { ARCHIVE_LIMITS, STATE_DIRECTORY } from '../../../shared/model/data/sent-archives.ts';
import type { BindSource } from './bind-sources.ts';
import { type GitIgnores, probeOf } from './git-ignores.ts';
import { HAS_OWNERS } from './local-access.ts';
import { programOfDirectory, programOfFile } from './local-data.ts';
import { isChannel, NEVER_SENT, reading, Unsendable } from './local-files.ts';
import { isLeftOut } from './sent-files.ts';

const NOTHING = new Uint8Array(0);

export type Size = { readonly entries: number; readonly bytes: number };

export const overLimit = (limit: string): Unsendable =>
  new Unsendable(`the stack exceeds the limit of ${limit}`);

type Options = {
  /** What the stack's other sources have taken of the limits. */
  readonly used: Size;
  /** Whether a run on this machine may have left data in it. */
  readonly isVolume?: boolean;
  readonly git?: GitIgnores | undefined;
};

export class LocalTree {
  readonly source: BindSource;
  /** Why paths are left out, as far as the user should know. */
  readonly skipped: string[] = [];
  /** The data of programs on this machine, which is left out: a description for each path. */
  readonly localData = new Map<string, string>();
  /** For each ignored path, the topmost entries that belong to it. `addIgnored` reads them. */
  readonly ignored = new Map<string, string[]>();
  readonly #options: Options;
  readonly #entries: ArchiveEntry[] = [];
  readonly #directories = new Map<string, { stats: fs.Stats; owner: ArchiveEntry['owner'] }>();
  #used: Size;

  constructor(source: BindSource, options: Options) {
    this.source = source;
    this.#options = options;
    this.#used = options.used;
    if (fs.existsSync(join(source.path, '.git'))) this.skipped.push('.git');
  }

  /** With the stack's other sources. */
  get used(): Size {
    return this.#used;
  }

  /** Each directory is followed by its entries. */
  get entries(): readonly ArchiveEntry[] {
    return this.#entries
      .map((entry) => ({ entry, key: entry.path.replaceAll('/', '\0') }))
      .toSorted((a, b) => (a.key < b.key ? -1 : 1))
      .map(({ entry }) => entry);
  }

  /** For a source that is missing. */
  addEmpty(): void {
    this.#entries.push(EMPTY_DIRECTORY);
  }

  /** @throws Unsendable as soon as a limit is exceeded */
  addAll(path = '', ignoredAs?: string): void {
    for (const child of this.#add(path, ignoredAs)) this.addAll(child, ignoredAs);
  }

  /** Adds what Git does not ignore. An ignored directory is not entered, because it may be huge. @throws Unsendable */
  async addSource(): Promise<void> {
    for (let level = this.#add(''); level.length > 0;) {
      const ignored = await this.#options.git?.ignored([...level, ...new Set(level.map(probeOf))]);
      level = level.flatMap((path) => {
        if (ignored?.has(path) !== true) return this.#add(path);
        this.ignored.getOrInsert(ignored.has(probeOf(path)) ? parentOf(path) : path, []).push(path);
        return [];
      });
    }
  }

  /** @throws Unsendable, and then adds nothing */
  addIgnored(ignoredPath: string): void {
    const [used, { length }] = [this.#used, this.#entries];
    try {
      for (const path of this.ignored.get(ignoredPath) ?? []) this.addAll(path, ignoredPath);
    } catch (error) {
      [this.#used, this.#entries.length] = [used, length];
      throw error;
    }
  }

  /** This machine's file beside the one that was sent. Undefined if no service would get it, or it cannot be read. */
  compare(path: string, digest: string): 'same' | 'changed' | 'missing' | undefined {
    const at = join(this.source.path, path);
    if (isLeftOut(this.source, path) || !isEntryPath(path)) return undefined;
    try {
      const stats = fs.lstatSync(at);
      if (!stats.isFile() || stats.size > ARCHIVE_LIMITS.bytes) return undefined;
      return dataDigestOf(fs.readFileSync(at)).toString('hex') === digest ? 'same' : 'changed';
    } catch (error) {
      if (['ENOENT', 'ENOTDIR'].includes(String(codeOf(error)))) return 'missing';
      if (codeOf(error) === 'EACCES') return undefined;
      throw error;
    }
  }

  /** @throws Unsendable */
  isFile(path: string): boolean {
    return reading(this.shown(path), () => fs.lstatSync(join(this.source.path, path)).isFile());
  }

  /** @throws Unsendable */
  isDatabase(path: string): boolean {
    const at = join(this.source.path, path);
    return reading(this.shown(path), () => programOfFile(at)) !== undefined;
  }

  shown(path: string): string {
    return path === '' ? this.source.name : `${this.source.name}/${path}`;
  }

  /** What Git tracks is source, whatever it looks like. */
  #mayBeData(path: string): boolean {
    return this.#options.isVolume === true && this.#options.git?.isTracked(path) !== true;
  }

  /** Returns the paths in it. */
  #add(path: string, ignoredAs?: string): readonly string[] {
    return reading(this.shown(path), () => {
      try {
        return this.#read(path, ignoredAs);
      } catch (error) {
        if (codeOf(error) !== 'EACCES' || !this.#mayBeData(path)) throw error;
        this.localData.set(path, 'cannot be read, like data that a container has written');
        if (path === '') this.addEmpty();
        return [];
      }
    });
  }

  #read(path: string, ignoredAs: string | undefined): readonly string[] {
    const at = join(this.source.path, path);
    const stats = path === '' ? fs.statSync(at) : fs.lstatSync(at);
    if (path !== '' && isChannel(stats)) {
      this.skipped.push(`the ${stats.isFIFO() ? 'pipe' : 'socket'} ${path}`);
      return [];
    }
    const kind = stats.isDirectory() ? 'directory' : stats.isSymbolicLink() ? 'link' : 'file';
    if (kind === 'file' && !stats.isFile())
      throw new Unsendable(`${this.shown(path)} is a socket, a pipe or a device`);
    let children = kind === 'directory' ? this.#pathsIn(path) : [];
    const program =
      programOfDirectory(children.filter((child) => this.#mayBeData(child))) ??
      (kind === 'file' && this.#mayBeData(path) ? programOfFile(at) : undefined);
    if (program !== undefined) {
      this.localData.set(path, `looks like data of ${program}`);
      children = children.filter((child) => !this.#mayBeData(child));
      if (path !== '' && children.length === 0) return [];
    }
    this.#count(kind === 'directory' ? 0 : stats.size);
    const owner = path === '' ? undefined : this.#ownerOf(path, stats);
    if (kind === 'directory') this.#directories.set(path, { stats, owner });
    this.#entries.push({
      path,
      kind,
      mode: kind === 'link' ? 0o777 : stats.mode & modeBitsOf(kind),
      data:
        kind === 'file'
          ? fs.readFileSync(at)
          : kind === 'link'
            ? fs.readlinkSync(at, 'buffer')
            : NOTHING,
      ...(owner && { owner }),
      ...(ignoredAs !== undefined && { ignoredAs }),
    });
    return children;
  }

  #pathsIn(path: string): readonly string[] {
    const raw = fs.readdirSync(join(this.source.path, path), { encoding: 'buffer' });
    if (raw.some((each) => !Buffer.from(each.toString()).equals(each)))
      throw new Unsendable(`${this.shown(path)} contains a name that is not UTF-8`);
    return raw
      .map(String)
      .filter((name) => !NEVER_SENT.has(name) && name !== STATE_DIRECTORY)
      .map((name) => posix.join(path, name))
      .filter((child) => !isLeftOut(this.source, child));
  }

  /** The source's own owner differs between machines. Any other one has been chosen, and is sent. */
  #ownerOf(path: string, { uid, gid }: fs.Stats): ArchiveEntry['owner'] {
    const parent = this.#directories.get(parentOf(path));
    if (!HAS_OWNERS || parent === undefined) return undefined;
    if (parent.owner?.uid !== undefined || parent.stats.uid !== uid) return { uid, gid };
    return parent.owner !== undefined || parent.stats.gid !== gid ? { gid } : undefined;
  }

  #count(bytes: number): void {
    this.#used = { entries: this.#used.entries + 1, bytes: this.#used.bytes + bytes };
    if (this.#used.entries > ARCHIVE_LIMITS.entries)
      throw overLimit(`${ARCHIVE_LIMITS.entries.toLocaleString('en')} sent files and directories`);
    if (this.#used.bytes > ARCHIVE_LIMITS.bytes)
      throw overLimit(`${ARCHIVE_LIMITS.bytes / 2 ** 20} MiB of sent files`);
  }
}
