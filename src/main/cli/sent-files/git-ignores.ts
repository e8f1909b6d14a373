/** Asks Git which paths of a relative bind mount it ignores (REM17). */
import { existsSync, lstatSync } from 'node:fs';
import { dirname, join, posix, relative } from 'node:path';
import { parentOf } from '../../../shared/host/file-archive.ts';
import { listFromGit, nearestDirectory, repositoryOf } from '../git.ts';
import { type BindSource, projectOf } from './bind-sources.ts';
import { reading } from './local-files.ts';

/** A sibling that no pattern names. Git ignores it only in a directory whose new files are all ignored, as with `uploads/*`. */
export const probeOf = (path: string): string => posix.join(parentOf(path), 'q7x0k2');

/** Paths are relative to the source, which is the empty path. They need not exist on this machine. */
export class GitIgnores {
  /** Where Git runs, and the source's path below that. */
  readonly #directory: string;
  readonly #prefix: string;
  /** With the directories that contain them. */
  readonly #tracked = new Set<string>();
  /** Whether a pattern matches the source itself, and so everything in it that is not tracked. */
  #isMatched = false;

  private constructor(directory: string, path: string) {
    this.#directory = directory;
    this.#prefix = relative(directory, path);
  }

  /**
   * Undefined outside a repository, and in one that ignores the whole project, as a repository of dotfiles may.
   * @throws CommandError if there is a repository, but Git is missing or refuses to read it
   */
  static async of(source: Pick<BindSource, 'name' | 'path'>): Promise<GitIgnores | undefined> {
    const { path } = source;
    const project = projectOf(source);
    const isTop = existsSync(join(project, '.git'));
    if (!isTop && (await GitIgnores.#at(dirname(project), project))?.ignoresSource === true)
      return undefined;
    const outer = path === project ? undefined : await GitIgnores.#at(dirname(path), path);
    if (outer !== undefined && outer.#isMatched) return outer;
    // The source may be a link, or a repository of its own.
    return await GitIgnores.#at(path, path);
  }

  static async #at(near: string, path: string): Promise<GitIgnores | undefined> {
    const directory = nearestDirectory(near);
    if (repositoryOf(directory) === undefined) return undefined;
    const found = new GitIgnores(directory, path);
    const prefix = found.#prefix;
    const list = ['--literal-pathspecs', 'ls-files', '-z', '--recurse-submodules', '--'];
    for (const file of await listFromGit(directory, [...list, prefix || '.'])) {
      const below = prefix === '' ? file : file.slice(prefix.length + 1);
      for (let at = below; !found.#tracked.has(at); at = parentOf(at)) found.#tracked.add(at);
    }
    // A pattern such as `data/` matches a missing directory only if the path ends with a slash.
    const names = existsSync(path) ? [''] : ['', '/'];
    found.#isMatched = prefix !== '' && (await found.#matching(names)).length > 0;
    return found;
  }

  get ignoresSource(): boolean {
    return this.#isMatched && !this.isTracked('');
  }

  /** Whether Git tracks this file, or one in this directory. */
  isTracked(path: string): boolean {
    return this.#tracked.has(path);
  }

  /** @throws Unsendable */
  async ignored(paths: readonly string[]): Promise<ReadonlySet<string>> {
    const untracked = paths.filter((path) => !this.isTracked(path));
    if (this.#isMatched) return new Set(untracked);
    return new Set(await this.#matching(untracked));
  }

  /** Those that a commit has deleted, and that are not ignored now. */
  async deletedAmong(paths: readonly string[]): Promise<ReadonlySet<string>> {
    if (paths.length === 0) return new Set();
    const log = ['log', '--all', '--format=', '--name-only', '--no-renames', '--diff-filter=D'];
    const args = ['--literal-pathspecs', ...log, '--relative', '-z', '--', this.#prefix || '.'];
    const all = new Set(await listFromGit(this.#directory, args));
    const deleted = paths.filter((path) => all.has(posix.join(this.#prefix, path)));
    return new Set(deleted).difference(await this.ignored(deleted));
  }

  async #matching(paths: readonly string[]): Promise<readonly string[]> {
    if (paths.length === 0) return [];
    // The dot keeps a name that starts with a colon literal.
    const asked = Map.groupBy(
      paths,
      (path) => `./${this.#upToLink(posix.join(this.#prefix, path))}`,
    );
    const input = [...asked.keys(), ''].join('\0');
    const args = ['check-ignore', '--no-index', '-z', '--stdin'];
    const matched = await listFromGit(this.#directory, args, { input, isTest: true });
    return matched.flatMap((each) => asked.get(each) ?? []);
  }

  /** Git refuses a path that leads through a link, so it is asked about the link. */
  #upToLink(path: string): string {
    for (let end = path.indexOf('/'); end !== -1; end = path.indexOf('/', end + 1)) {
      const at = join(this.#directory, path.slice(0, end));
      const stats = reading(at, () => lstatSync(at, { throwIfNoEntry: false }));
      if (stats?.isSymbolicLink() === true) return path.slice(0, end);
      if (stats?.isDirectory() !== true) break;
    }
    return path;
  }
}
