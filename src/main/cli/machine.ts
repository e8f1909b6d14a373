/** The real disk and environment, for reading stack files. */
import { closeSync, openSync, readSync, realpathSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import type { FileContext } from '../../shared/stack/outside.ts';
import { FILE_BYTES_MAX } from '../../shared/stack/source/limits.ts';

const CHUNK_BYTES = 2 ** 16;

/** Stops just past the size limit, which the reader then reports: a device or a pipe may never end. */
function readBounded(path: string): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
    const chunks: Buffer[] = [];
    for (let total = 0; total <= FILE_BYTES_MAX;) {
      const length = readSync(descriptor, chunk);
      if (length === 0) break;
      chunks.push(Buffer.from(chunk.subarray(0, length)));
      total += length;
    }
    return Buffer.concat(chunks);
  } finally {
    closeSync(descriptor);
  }
}

/** A command reads its files several times, but a pipe or a terminal gives its content only once. */
const consumed = new Map<string, Buffer>();

function readFile(path: string): Buffer {
  const bytes = consumed.get(resolve(path)) ?? readBounded(path);
  if (!statSync(path).isFile()) consumed.set(resolve(path), bytes);
  return bytes;
}

function isSameFile(path: string, other: string): boolean {
  try {
    return realpathSync.native(path) === realpathSync.native(other);
  } catch {
    // Reading such a path reports the cause.
    return false;
  }
}

/** This machine and this process. */
export const machine: FileContext = { readFile, isSameFile, environment: process.env };
