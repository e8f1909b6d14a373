/** Hashes the content of files, in batches of a bounded size. */
import { createHash } from 'node:crypto';
import {
  closeSync,
  constants,
  fstatSync,
  lstatSync,
  openSync,
  readSync,
  type Stats,
} from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { pathsIn, unlessGone } from './survey.ts';

/** Both ends of a transfer must agree on these two. */
const [PIECE_BYTES, BLOCK_BYTES] = [64 << 20, 256 << 10];
/** A batch fits in one line of the transfer protocol, and a slow disk reads it before the request times out. */
const BATCH = { paths: 2000, characters: 128 << 10, bytes: 4 * PIECE_BYTES } as const;
const TURN_MS = 5;

/** A file, and which `PIECE_BYTES` of it. */
export type Piece = [path: string, index: number];

const { O_RDONLY, O_NOFOLLOW, O_NONBLOCK } = constants;
const ZEROS = Buffer.alloc(BLOCK_BYTES);
/** It is used only between two turns of the event loop. */
const block = Buffer.allocUnsafe(BLOCK_BYTES);

/** Removes one batch from the paths. */
export function takePaths(paths: Set<string>): string[] {
  const taken: string[] = [];
  let characters = 0;
  for (const path of paths) {
    if (taken.length >= BATCH.paths || characters >= BATCH.characters) break;
    paths.delete(path);
    taken.push(path);
    characters += path.length;
  }
  return taken;
}

/** The pieces of those paths that are regular files, and wanted. A batch may be empty. */
export function* batchesOf(
  root: string,
  paths: Iterable<string>,
  isWanted: (path: string, stats: Stats | undefined) => boolean = () => true,
): Generator<Piece[]> {
  const absolute = pathsIn(root);
  let batch: Piece[] = [];
  let [count, characters, bytes] = [0, 0, 0];
  for (const path of paths) {
    const stats = unlessGone(() => lstatSync(absolute(path)));
    const size = isWanted(path, stats) && stats?.isFile() === true ? stats.size : -1;
    for (let index = 0; index === 0 || index * PIECE_BYTES < size; index += 1) {
      if (size >= 0) batch.push([path, index]);
      count += 1;
      characters += path.length;
      bytes += Math.min(size, PIECE_BYTES);
      if (count < BATCH.paths && characters < BATCH.characters && bytes < BATCH.bytes) continue;
      yield batch;
      [batch, count, characters, bytes] = [[], 0, 0, 0];
    }
  }
  if (batch.length > 0) yield batch;
}

/** The hash of a piece covers the file's size too. It is empty if the path is not a regular file. */
export async function hashPieces(
  root: string,
  pieces: readonly Piece[],
  signal: AbortSignal,
): Promise<string[]> {
  const absolute = pathsIn(root);
  const hashes: string[] = [];
  let turnEndsMs = 0;
  const share = async (): Promise<void> => {
    await nextTurn();
    signal.throwIfAborted();
    turnEndsMs = performance.now() + TURN_MS;
  };
  await share();
  const hashOf = async (file: number, index: number): Promise<string> => {
    const { size } = fstatSync(file);
    const hash = createHash('sha256').update(`${size}\n`);
    const end = Math.min(size, (index + 1) * PIECE_BYTES);
    for (let at = index * PIECE_BYTES; at < end; at += BLOCK_BYTES) {
      const data = readBlock(file, at, Math.min(BLOCK_BYTES, end - at));
      // Comparing is many times faster than hashing, and holes read as zeros.
      if (!data.equals(ZEROS)) hash.update(`${at} ${data.length}\n`).update(data);
      if (performance.now() >= turnEndsMs) await share();
    }
    return hash.digest('base64');
  };
  for (const [path, index] of pieces) {
    const file = unlessGone(() => openRegular(absolute(path)));
    hashes.push(file === undefined ? '' : await hashOf(file, index).finally(() => closeSync(file)));
  }
  return hashes;
}

/** Opening a device can have effects, and opening a pipe can block. */
const openRegular = (path: Buffer): number | undefined =>
  lstatSync(path).isFile() ? openSync(path, O_RDONLY | O_NOFOLLOW | O_NONBLOCK) : undefined;

function readBlock(file: number, at: number, length: number): Buffer {
  let filled = 0;
  for (let read = 1; read > 0 && filled < length; filled += read) {
    read = readSync(file, block, filled, length - filled, at + filled);
  }
  return block.subarray(0, filled);
}
