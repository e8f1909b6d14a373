/**
 * Updates the large files of a mirror by writing only the pages that differ (VND17). rsync can do that too, with
 * `--inplace --no-whole-file`, but it reads the mirror twice, and the source would be read again for its hash.
 */
import * as fs from 'node:fs';
import {
  BLOCK_BYTES,
  FINGERPRINT_BYTES,
  type Hashed,
  hashPiece,
  openRegular,
  Pace,
  type Piece,
  PIECE_BYTES,
  readBlock,
} from '../hashes.ts';
import { copyAttributes, type Pass } from '../pass.ts';
import { type Changes, isSettledSince, pathsIn, unlessGone } from '../survey.ts';

/** Copying a smaller file costs little more than comparing it. */
const FILE_BYTES_MIN = 1 << 20;
const PAGE_BYTES = 4096;
const ZERO_PAGE = Buffer.alloc(PAGE_BYTES);
/** It is used only between two turns of the event loop. */
const mirrorBlock = Buffer.allocUnsafe(BLOCK_BYTES);

/** The fingerprint of each block of a mirror's file. They hold while the file has this inode and ctime. */
type Known = { readonly inode: bigint; readonly ctimeNs: bigint; readonly fingerprints: Buffer };
type OpenFile = Disposable & { readonly fd: number; readonly stats: fs.BigIntStats };
type Patched = Hashed & Omit<Known, 'ctimeNs'>;

export type Updated = {
  /** What is left for rsync. */
  readonly changes: Changes | undefined;
  /** Local hashes of the updated files, as they were read from the source. */
  readonly hashed: readonly Hashed[];
  readonly writtenBytes: number;
};

export class ChangedBlocks {
  readonly #mirror: string;
  /** They only save reading the mirror. A wrong one would fail the verification, which reads it. */
  readonly #known = new Map<string, Known>();
  #writtenBytes = 0;

  constructor(mirror: string) {
    this.#mirror = mirror;
  }

  /** The first step of a pass to the mirror. */
  async update(pass: Pass, signal: AbortSignal): Promise<Updated> {
    const { source, survey, changes, isLive } = pass;
    if (isLive) for (const path of this.#known.keys()) this.#forgetIfChanged(path);
    if (changes === undefined) return { changes, hashed: [], writtenBytes: 0 };
    this.#writtenBytes = 0;
    const pace = new Pace(signal);
    const done = new Map<string, Patched>();
    let { length } = changes;
    for (const { path, size } of changes.files) {
      const patched = size < FILE_BYTES_MIN ? undefined : await this.#patch(source, path, pace);
      if (patched === undefined) continue;
      done.set(path, patched);
      length -= size;
    }
    // rsync would copy a file whose size has changed again. The next pass returns to such a file.
    const isFinal = (path: string): boolean =>
      !isLive || isSettledSince(survey.mark, statsOf(source, path));
    await copyAttributes(pass, [...done.keys()].filter(isFinal), signal);
    for (const [path, { inode, fingerprints }] of done) {
      const ctimeNs = statsOf(this.#mirror, path)?.ctimeNs;
      if (ctimeNs !== undefined) this.#known.set(path, { inode, ctimeNs, fingerprints });
    }
    const files = changes.files.filter(({ path }) => !done.has(path));
    const paths = changes.paths.filter((path) => !done.has(path));
    return {
      changes: { trees: changes.trees, files, paths, length },
      hashed: [...done.values()],
      writtenBytes: this.#writtenBytes,
    };
  }

  #forgetIfChanged(path: string): void {
    const [known, stats] = [this.#known.get(path), statsOf(this.#mirror, path)];
    if (known?.inode !== stats?.ino || known?.ctimeNs !== stats?.ctimeNs) this.#known.delete(path);
  }

  /** Undefined if rsync must copy the file. */
  async #patch(source: string, path: string, pace: Pace): Promise<Patched | undefined> {
    this.#forgetIfChanged(path);
    const known = this.#known.get(path)?.fingerprints;
    this.#known.delete(path);
    using from = openUnlinked(source, path, fs.constants.O_RDONLY);
    using to = from && openUnlinked(this.#mirror, path, fs.constants.O_RDWR);
    if (from === undefined || to === undefined) return undefined;
    const size = Number(from.stats.size);
    if (size < FILE_BYTES_MIN) return undefined;
    if (to.stats.size !== from.stats.size) fs.ftruncateSync(to.fd, size);
    const hasHoles = from.stats.blocks * 512n < from.stats.size;
    const fingerprints = Buffer.alloc(Math.ceil(size / BLOCK_BYTES) * FINGERPRINT_BYTES);
    let isEqual = true;
    const onBlock = (data: Buffer, at: number, fingerprint: Buffer | undefined): void => {
      const start = (at / BLOCK_BYTES) * FINGERPRINT_BYTES;
      const entryOf = (all: Buffer): Buffer => all.subarray(start, start + FINGERPRINT_BYTES);
      fingerprint?.copy(fingerprints, start);
      // The file was truncated meanwhile.
      if (data.length < Math.min(BLOCK_BYTES, size - at)) isEqual = false;
      if (known === undefined || !entryOf(known).equals(entryOf(fingerprints)))
        isEqual &&= this.#writeDifferences(to.fd, data, at, hasHoles);
    };
    const pieces: Piece[] = [];
    const hashes: string[] = [];
    for (let index = 0; index * PIECE_BYTES < size; index += 1) {
      pieces.push([path, index]);
      hashes.push(await hashPiece(from.fd, size, index, { isLocal: true, pace, onBlock }));
      if (!isEqual) return undefined;
    }
    return { pieces, hashes, inode: to.stats.ino, fingerprints };
  }

  /** False if a page may have become a hole, which a write cannot make. */
  #writeDifferences(file: number, data: Buffer, at: number, hasHoles: boolean): boolean {
    const old = readBlock(file, at, data.length, mirrorBlock);
    if (old.equals(data)) return true;
    for (let start = 0, end = 0; start < data.length; start = end += PAGE_BYTES) {
      for (; !pageOf(data, end).equals(pageOf(old, end)); end += PAGE_BYTES) {
        if (hasHoles && pageOf(data, end).equals(ZERO_PAGE)) return false;
      }
      for (const stop = Math.min(end, data.length); start < stop;) {
        const written = fs.writeSync(file, data, start, stop - start, at + start);
        start += written;
        this.#writtenBytes += written;
      }
    }
    return true;
  }
}

const pageOf = (block: Buffer, start: number): Buffer => block.subarray(start, start + PAGE_BYTES);

const statsOf = (root: string, path: string): fs.BigIntStats | undefined =>
  unlessGone(() => fs.lstatSync(pathsIn(root)(path), { bigint: true }));

/**
 * Opens a regular file that has no other name: a backup may be reading that one (VND12). No symbolic link may lead to
 * it, also none that a running task puts in the place of a directory meanwhile.
 */
function openUnlinked(root: string, path: string, access: number): OpenFile | undefined {
  const expected = pathsIn(fs.realpathSync.native(root))(path.slice('./'.length));
  const fd = unlessGone(() =>
    fs.realpathSync.native(expected, 'buffer').equals(expected)
      ? openRegular(expected, access)
      : undefined,
  );
  if (fd === undefined) return undefined;
  using held = new DisposableStack();
  held.defer(() => fs.closeSync(fd));
  const stats = fs.fstatSync(fd, { bigint: true });
  const isInPlace = fs.readlinkSync(`/proc/self/fd/${fd}`, 'buffer').equals(expected);
  if (!isInPlace || !stats.isFile() || stats.nlink !== 1n) return undefined;
  return Object.assign(held.move(), { fd, stats });
}
