/** Reads the source of a relative bind mount on this machine. */
import { existsSync, readdirSync, readFileSync, realpathSync, type Stats, statSync } from 'node:fs';
import { join, posix, relative, sep } from 'node:path';
import { codeOf, whyOf } from '../../../shared/kit/why.ts';
import type { BindSource } from './bind-sources.ts';

/** A file is stored as one secret and mounted by itself. The first two limits are for a whole stack. More goes into archives. */
export const LIMITS = { entries: 250, totalBytes: 2 * 2 ** 20, fileBytes: 511_999 } as const;

/** They keep an empty directory in Git, or the Finder leaves them behind. */
const PLACEHOLDERS = new Set(['.gitkeep', '.keep', '.gitignore', '.DS_Store']);

export const isPlaceholder = (path: string): boolean => PLACEHOLDERS.has(posix.basename(path));

/** Git's history is private, and changes with each fetch. */
export const NEVER_SENT: ReadonlySet<string> = new Set(['.DS_Store', '.git']);

export type SourceKind = 'missing' | 'file' | 'empty' | 'content';

export type LocalEntry = {
  /** Below the source; empty for the source itself. */
  readonly path: string;
  /** Undefined for an empty directory. */
  readonly file?: { readonly data: Uint8Array; readonly mode: number; readonly gid?: number };
};

/** The source cannot be sent. The message is the cause, without a fix. */
export class Unsendable extends Error {}

/** The source has been sent before, or is named like a file. */
export class MissingSource extends Unsendable {
  override readonly message = 'it does not exist on this machine';
}

/** The source is too large to be sent as a secret for each file, or has an entry that no secret can stand for. */
export class NeedsArchive extends Error {}

/** It has no content, and the program that uses it creates it. */
export const isChannel = (stats: Stats): boolean => stats.isSocket() || stats.isFIFO();

export function reading<T>(name: string, read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    throw new Unsendable(`cannot read ${name}: ${whyOf(error)}`, { cause: error });
  }
}

function hasContent(directory: string): boolean {
  try {
    return readdirSync(directory, { withFileTypes: true }).some((entry) =>
      entry.isDirectory() ? hasContent(join(directory, entry.name)) : !PLACEHOLDERS.has(entry.name),
    );
  } catch (error) {
    // A container has taken it over, as Postgres does with its data, or its name is not UTF-8.
    if (codeOf(error) === 'EACCES' || codeOf(error) === 'ENOENT') return true;
    throw error;
  }
}

/** @throws Unsendable */
export const kindOf = (path: string, name: string): SourceKind =>
  reading(name, () => {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats === undefined) return 'missing';
    if (!stats.isDirectory()) return 'file';
    return hasContent(path) ? 'content' : 'empty';
  });

/** Reads the sources of one stack, and stops as soon as they exceed a limit. */
export class LocalFiles {
  #entries = 0;
  #bytes = 0;

  /**
   * A link is read as what it points to. One that leads out of a directory must stay a link, because a bind mount
   * would not expose that file either.
   *
   * @param isHidden whether this path below the source is left out
   * @throws Unsendable, NeedsArchive
   */
  read(
    { path: source, name, withheld }: BindSource,
    isHidden: (path: string) => boolean,
  ): readonly LocalEntry[] {
    const root = reading(name, () => realpathSync(source));
    const walk = (path: string, parents: readonly string[]): readonly LocalEntry[] => {
      const shown = path === '' ? name : `${name}/${path}`;
      if (!existsSync(join(root, path))) throw new NeedsArchive();
      const real = reading(shown, () => realpathSync(join(root, path)));
      const leadsOut = real !== root && !real.startsWith(root + sep);
      const leadsToKey = withheld?.has(relative(root, real)) === true;
      if (leadsOut || leadsToKey || parents.includes(real)) throw new NeedsArchive();
      const stats = reading(shown, () => statSync(real));
      if (path !== '' && isChannel(stats)) throw new NeedsArchive();
      if (!stats.isDirectory()) return [{ path, file: this.#file(real, shown, stats) }];
      const names = reading(shown, () => readdirSync(real, { encoding: 'buffer' }));
      if (names.some((each) => !Buffer.from(each.toString()).equals(each))) {
        throw new Unsendable(`${shown} contains a name that is not UTF-8`);
      }
      const below = names
        .map((each) => posix.join(path, each.toString()))
        .filter((each) => !NEVER_SENT.has(posix.basename(each)) && !isHidden(each))
        .toSorted();
      if (below.length > 0) return below.flatMap((each) => walk(each, [...parents, real]));
      this.#count(0);
      return [{ path }];
    };
    const [entries, bytes] = [this.#entries, this.#bytes];
    try {
      return walk('', []);
    } catch (error) {
      // One large directory must not be held against the other sources.
      [this.#entries, this.#bytes] = [entries, bytes];
      throw error;
    }
  }

  #file(path: string, shown: string, stats: Stats): NonNullable<LocalEntry['file']> {
    if (!stats.isFile()) throw new Unsendable(`${shown} is a socket, a pipe or a device`);
    if (stats.size > LIMITS.fileBytes) throw new NeedsArchive();
    this.#count(stats.size);
    return { data: reading(shown, () => readFileSync(path)), mode: stats.mode, gid: stats.gid };
  }

  #count(bytes: number): void {
    this.#entries += 1;
    this.#bytes += bytes;
    if (this.#entries > LIMITS.entries || this.#bytes > LIMITS.totalBytes) throw new NeedsArchive();
  }
}
