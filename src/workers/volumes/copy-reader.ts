/** Reads a copy back after a pass, on the node that has it. It asks the file system what was written, not rsync. */
import { open, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { hashPieces, type Piece, takePaths } from './hashes.ts';
import { markNow, parentOf, type Survey, surveySince } from './survey.ts';
import type { Copy } from './verify.ts';

/** The file system's own time: whatever is written to the directory from now on has this ctime or a later one. */
export async function stampOf(root: string): Promise<number> {
  const path = join(dirname(root), 'skein-stamp');
  await rm(path, { force: true });
  await using file = await open(path, 'w');
  const { ctimeMs } = await file.stat({ bigint: true });
  await rm(path);
  return Number(ctimeMs);
}

type Found = {
  readonly survey: Survey;
  /** A stamp from after the pass. */
  readonly stampMs: number;
  /** Written files that have been neither hashed nor returned by `written`. */
  readonly unread: Set<string>;
};

export class CopyReader implements Copy {
  readonly isLocal: boolean;
  readonly #root: string;
  readonly #sinceMs: number;
  readonly #began = markNow();
  #found: Promise<Found> | undefined;

  private constructor(root: string, sinceMs: number, isLocal: boolean) {
    this.isLocal = isLocal;
    this.#root = root;
    this.#sinceMs = sinceMs;
  }

  /**
   * Call it before the pass writes anything.
   *
   * @param verifiedMs the stamp of the last verified pass; undefined if every file will be compared anyway
   * @param isLocal whether this thread reads the source too
   */
  static async open(
    root: string,
    verifiedMs: number | undefined,
    isLocal = false,
  ): Promise<CopyReader> {
    const sinceMs = verifiedMs === undefined ? Infinity : Math.min(verifiedMs, await stampOf(root));
    return new CopyReader(root, sinceMs, isLocal);
  }

  /** Nothing may be written after the first call. */
  inspect(signal: AbortSignal): Promise<Found> {
    return (this.#found ??= this.#inspect(signal));
  }

  async #inspect(signal: AbortSignal): Promise<Found> {
    const [stampMs, now] = [await stampOf(this.#root), markNow()];
    // The two clocks are read in whole milliseconds, so a smaller difference means nothing.
    const setBackMs = this.#began.clockOffsetMs - now.clockOffsetMs;
    const sinceMs = this.#sinceMs - (setBackMs > 2 ? setBackMs : 0);
    const survey = await surveySince(this.#root, now, sinceMs, signal);
    return { survey, stampMs, unread: new Set(survey.recent.map(({ path }) => path)) };
  }

  async hash(pieces: readonly Piece[], signal: AbortSignal): Promise<string[]> {
    const { survey, unread } = await this.inspect(signal);
    for (const [path] of pieces) unread.delete(path);
    // Another node names the paths. None may lead out of the copy, by ".." or a symbolic link.
    const inside = pieces.map(([path, index]): Piece => [
      survey.directories.has(parentOf(path)) ? path : '.',
      index,
    ]);
    return hashPieces(this.#root, inside, signal, this.isLocal);
  }

  async written(signal: AbortSignal): Promise<{ paths: string[]; listing: string }> {
    const { survey, unread } = await this.inspect(signal);
    return { paths: takePaths(unread), listing: survey.listing };
  }
}
