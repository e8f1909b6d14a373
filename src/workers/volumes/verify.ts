/**
 * Verifies a pass: compares hashes of every file that has changed in the source, or was written in the copy, since
 * the last verified pass. All other files were equal then, and neither end has touched them.
 */
import { lstatSync, readdirSync, type Stats } from 'node:fs';
import { batchesOf, type Hashed, hashPieces, type Piece } from './hashes.ts';
import {
  ancestorsOf,
  type Baseline,
  type Changes,
  isSettledSince,
  isWithin,
  parentOf,
  pathsIn,
  type Survey,
  unlessGone,
} from './survey.ts';

export type Copy = {
  /** It is read in this thread, and returns local hashes. */
  readonly isLocal?: boolean;
  hash(pieces: readonly Piece[], signal: AbortSignal): Promise<readonly string[]>;
  /** The next files that were written and have not been hashed, until there are none; and the survey's `listing`. */
  written(signal: AbortSignal): Promise<{ paths: readonly string[]; listing: string }>;
};

/** What a pass has copied. */
export type Copied = {
  readonly source: string;
  readonly survey: Survey;
  /** Undefined for every file. */
  readonly changes: Changes | undefined;
};

export class MismatchError extends Error {
  /** @param path undefined if the listings differ */
  constructor(path?: string) {
    const what =
      path === undefined
        ? 'the names, types or sizes of its files'
        : `file ${JSON.stringify(Buffer.from(path.slice(2), 'latin1').toString())}`;
    super(
      `the copy differs from the original in ${what}, and is not used; ` +
        'check rsync, the disks and the memory, and that nothing else writes to the volume',
    );
  }
}

/** @param onDirectory is called before a directory is read */
function* changedPaths(
  { source, survey, changes }: Copied,
  onDirectory?: (path: string) => void,
): Generator<string> {
  const absolute = pathsIn(source);
  for (const { path } of changes?.files ?? []) yield path;
  if (changes?.trees.size === 0) return;
  for (const directory of survey.directories.keys()) {
    if (changes && !changes.trees.has(directory) && !isWithin(changes.trees, directory)) continue;
    onDirectory?.(directory);
    const names = unlessGone(() => readdirSync(absolute(directory), 'latin1')) ?? [];
    for (const name of names) yield `${directory}/${name}`;
  }
}

/** Calls `compare` with the files that were written although they had not changed. Returns the copy's listing. */
async function forWritten(
  copy: Copy,
  signal: AbortSignal,
  compare: (paths: readonly string[]) => Promise<void>,
): Promise<string> {
  for (;;) {
    const { paths, listing } = await copy.written(signal);
    if (paths.length === 0) return listing;
    await compare(paths);
  }
}

/** Both ends read at the same time. */
async function areEqual(
  source: string,
  copy: Copy,
  pieces: readonly Piece[],
  signal: AbortSignal,
): Promise<readonly boolean[]> {
  const [theirs, ours] = await Promise.all([
    pieces.length === 0 ? [] : copy.hash(pieces, signal),
    hashPieces(source, pieces, signal, copy.isLocal),
  ]);
  return ours.map((hash, at) => hash !== '' && hash === theirs[at]);
}

async function verifyRest(
  { source, survey }: Copied,
  paths: Iterable<string>,
  copy: Copy,
  signal: AbortSignal,
): Promise<void> {
  const compare = async (some: Iterable<string>): Promise<void> => {
    for (const pieces of batchesOf(source, some)) {
      const differing = pieces[(await areEqual(source, copy, pieces, signal)).indexOf(false)];
      if (differing !== undefined) throw new MismatchError(differing[0]);
    }
  };
  await compare(paths);
  if ((await forWritten(copy, signal, compare)) !== survey.listing) throw new MismatchError();
}

/** For a source that nothing writes to. It leaves nothing unverified. @throws MismatchError */
export const verifyExact = (copied: Copied, copy: Copy, signal: AbortSignal): Promise<void> =>
  verifyRest(copied, changedPaths(copied), copy, signal);

/** The same in two steps, so that a pause need not last until the copy is read. The copy must be local. */
export class DeferredVerification {
  readonly #copied: Copied;
  readonly #batches: Hashed[] = [];

  constructor(copied: Copied) {
    this.#copied = copied;
  }

  /** For files that were hashed in the pause already. */
  add(hashed: readonly Hashed[]): void {
    for (const batch of hashed) this.#batches.push(batch);
  }

  /** In the pause. Without paths, it reads the changed files. */
  async readSource(signal: AbortSignal, paths?: Iterable<string>): Promise<void> {
    const { source } = this.#copied;
    const known = new Set(this.#batches.flatMap(({ pieces }) => pieces.map(([path]) => path)));
    const wanted = paths ?? changedPaths(this.#copied);
    for (const pieces of batchesOf(source, wanted, (path) => !known.has(path))) {
      this.#batches.push({ pieces, hashes: await hashPieces(source, pieces, signal, true) });
    }
  }

  /** Any other file that was written in the copy must equal the source as it is now. @throws MismatchError */
  async compare(copy: Copy, signal: AbortSignal): Promise<void> {
    for (const { pieces, hashes } of this.#batches) {
      const theirs = await copy.hash(pieces, signal);
      const differing = pieces.find((_, at) => hashes[at] === '' || hashes[at] !== theirs[at]);
      if (differing !== undefined) throw new MismatchError(differing[0]);
    }
    await verifyRest(this.#copied, [], copy, signal);
  }
}

/**
 * For a source that is being written to. Returns the baseline from which the next pass finds all that is not verified
 * yet: the files that have changed since the mark, and the directories that may have been renamed meanwhile.
 *
 * @throws MismatchError if a file differs that cannot have changed
 */
export async function verifyLive(
  copied: Copied,
  copy: Copy,
  signal: AbortSignal,
): Promise<Baseline> {
  const { source, survey } = copied;
  const absolute = pathsIn(source);
  const directories = new Map(survey.directories);
  const statsOf = (path: string): Stats | undefined => unlessGone(() => lstatSync(absolute(path)));
  const isOld = (stats: Stats | undefined): boolean => isSettledSince(survey.mark, stats);
  const isInPlace = (directory: string): boolean => {
    const inode = unlessGone(() => lstatSync(absolute(directory), { bigint: true }))?.ino;
    if (inode !== directories.get(directory)) directories.delete(directory);
    return directories.has(directory);
  };
  const isSettled = (path: string, stats: Stats | undefined): boolean =>
    isInPlace(parentOf(path)) && isOld(stats);
  let isAnyDirectoryNew = false;
  /** A directory that was renamed and is back has a new ctime. rsync reads a hard-linked file through any of its names. */
  const mayBeMisread = (path: string, stats: Stats | undefined): boolean =>
    stats?.nlink === 1
      ? !ancestorsOf(path).map(statsOf).every(isOld)
      : (isAnyDirectoryNew ||= !survey.directories.keys().map(statsOf).every(isOld));
  const compare = async (paths: Iterable<string>): Promise<void> => {
    for (const pieces of batchesOf(source, paths, isSettled)) {
      const equal = await areEqual(source, copy, pieces, signal);
      for (const [at, [path]] of pieces.entries()) {
        const stats = statsOf(path);
        if (!isSettled(path, stats) || equal[at] === true) continue;
        if (!mayBeMisread(path, stats)) throw new MismatchError(path);
        directories.delete(parentOf(path));
      }
    }
  };
  await compare(changedPaths(copied, isInPlace));
  await forWritten(copy, signal, compare);
  return { mark: survey.mark, directories };
}
