/** Hashes the content of files, in batches of a bounded size. */
import { createCipheriv, createHash, createSecretKey, randomBytes } from 'node:crypto';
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
export const [PIECE_BYTES, BLOCK_BYTES] = [64 << 20, 256 << 10];
/** A batch fits in one line of the transfer protocol, and a slow disk reads it before the request times out. */
const BATCH = { paths: 2000, characters: 128 << 10, bytes: 4 * PIECE_BYTES } as const;
const TURN_MS = 5;
export const FINGERPRINT_BYTES = 16;
/** SHA-256 hashes a smaller file in the time that GMAC needs to start. */
const FINGERPRINT_ABOVE_BYTES = 4096;
const [KEY, NONCE] = [createSecretKey(randomBytes(16)), Buffer.alloc(12)];

/** A file, and which `PIECE_BYTES` of it. */
export type Piece = [path: string, index: number];
export type Hashed = { readonly pieces: readonly Piece[]; readonly hashes: readonly string[] };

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

/** Lets the thread do its other work during a long read. */
export class Pace {
  readonly #signal: AbortSignal;
  #turnEndsMs = 0;

  constructor(signal: AbortSignal) {
    this.#signal = signal;
  }

  get isDue(): boolean {
    return performance.now() >= this.#turnEndsMs;
  }

  /** @throws the signal's reason */
  async share(): Promise<void> {
    await nextTurn();
    this.#signal.throwIfAborted();
    this.#turnEndsMs = performance.now() + TURN_MS;
  }
}

/**
 * GMAC, which is many times faster than SHA-256. Two blocks collide with a probability below 2^-113 as long as the key
 * is secret, so neither the key nor a fingerprint may leave this thread.
 */
function fingerprintOf(data: Buffer): Buffer {
  const cipher = createCipheriv('aes-128-gcm', KEY, NONCE).setAAD(data);
  cipher.final();
  return cipher.getAuthTag();
}

type PieceOptions = {
  /** A local hash is made of the blocks' fingerprints, and can be compared only in this thread. */
  readonly isLocal: boolean;
  readonly pace: Pace;
  /** `hashed` stands for the block in the hash, and is undefined for a whole block of zeros. */
  readonly onBlock?: (data: Buffer, at: number, hashed: Buffer | undefined) => void;
};

/** The hash of a piece covers the file's size too. */
export async function hashPiece(
  file: number,
  size: number,
  index: number,
  { isLocal, pace, onBlock }: PieceOptions,
): Promise<string> {
  const hash = createHash('sha256').update(`${size}\n`);
  const end = Math.min(size, (index + 1) * PIECE_BYTES);
  for (let at = index * PIECE_BYTES; at < end; at += BLOCK_BYTES) {
    const data = readBlock(file, at, Math.min(BLOCK_BYTES, end - at), block);
    let hashed: Buffer | undefined;
    // Comparing is many times faster than hashing, and holes read as zeros.
    if (!data.equals(ZEROS)) {
      hashed = isLocal && size > FINGERPRINT_ABOVE_BYTES ? fingerprintOf(data) : data;
      hash.update(`${at} ${data.length}\n`).update(hashed);
    }
    onBlock?.(data, at, hashed);
    if (pace.isDue) await pace.share();
  }
  return hash.digest('base64');
}

/** A hash is empty if the path is not a regular file. */
export async function hashPieces(
  root: string,
  pieces: readonly Piece[],
  signal: AbortSignal,
  isLocal = false,
): Promise<string[]> {
  const absolute = pathsIn(root);
  const hashes: string[] = [];
  const pace = new Pace(signal);
  await pace.share();
  const hashOf = async (file: number, index: number): Promise<string> =>
    await hashPiece(file, fstatSync(file).size, index, { isLocal, pace });
  for (const [path, index] of pieces) {
    const file = unlessGone(() => openRegular(absolute(path), O_RDONLY));
    hashes.push(file === undefined ? '' : await hashOf(file, index).finally(() => closeSync(file)));
  }
  return hashes;
}

/** Opening a device can have effects, and opening a pipe can block. */
export const openRegular = (path: Buffer, access: number): number | undefined =>
  lstatSync(path).isFile() ? openSync(path, access | O_NOFOLLOW | O_NONBLOCK) : undefined;

/** The result is shorter at the end of the file. */
export function readBlock(file: number, at: number, length: number, into: Buffer): Buffer {
  let filled = 0;
  for (let read = 1; read > 0 && filled < length; filled += read) {
    read = readSync(file, into, filled, length - filled, at + filled);
  }
  return into.subarray(0, filled);
}
