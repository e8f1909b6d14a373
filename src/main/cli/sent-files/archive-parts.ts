/**
 * Splits an archive into parts, most of which stay the same when a file changes (REM19). The content decides where a
 * part ends, so an insertion does not shift the later ones. Each part is a zstd frame, and together they are the archive.
 */
import { createHash } from 'node:crypto';
import {
  type ArchiveEntry,
  compressed,
  listLineOf,
  packArchive,
} from '../../../shared/host/file-archive.ts';

/** The maximum is below the limit for a secret, also for data that compression makes larger. */
const PART_BYTES = { min: 128 * 1024, max: 500_000 } as const;
/** A part ends where so many bits of a rolling hash are zero: on average, 128 KiB after the minimum. */
const BOUNDARY_BITS = 17;
const WINDOW_BYTES = 32;

/** `key` names the part by its place in the source. A name that depended on the content could give that away. */
export type Part = { readonly key: string; readonly data: Uint8Array };

let gear: Int32Array | undefined;

function endOfPart(bytes: Uint8Array, start: number): number {
  gear ??= Int32Array.from({ length: 256 }, (_, byte) =>
    createHash('sha256').update(String(byte)).digest().readInt32BE(),
  );
  const [first, last] = [start + PART_BYTES.min, Math.min(start + PART_BYTES.max, bytes.length)];
  let hash = 0;
  for (let at = first - WINDOW_BYTES; at < last; at += 1) {
    hash = (hash << 1) + (gear[bytes[at] ?? 0] ?? 0);
    if (hash >>> (32 - BOUNDARY_BITS) === 0 && at >= first) return at;
  }
  return last;
}

function split(files: readonly Pick<ArchiveEntry, 'path' | 'data'>[]): readonly Part[] {
  const bytes = Buffer.concat(files.map(({ data }) => data));
  const parts: Part[] = [];
  let [start, endOfFile] = [0, 0];
  for (const { path, data } of files) {
    endOfFile += data.length;
    for (let index = 0; start < endOfFile; index += 1) {
      const part = bytes.subarray(start, (start = endOfPart(bytes, start)));
      parts.push({ key: `${index}\0${path.replaceAll('/', '\0')}`, data: compressed(part) });
    }
  }
  return parts;
}

/** One frame in pieces, as version 0.3 sent it. It is a little smaller, but any change alters all later pieces. */
export function wholeParts(entries: readonly ArchiveEntry[]): readonly Part[] {
  const archive = packArchive(entries);
  return Array.from({ length: Math.ceil(archive.length / PART_BYTES.max) }, (_, index) => ({
    key: String(index),
    data: archive.subarray(index * PART_BYTES.max, (index + 1) * PART_BYTES.max),
  }));
}

export function stableParts(entries: readonly ArchiveEntry[]): readonly Part[] {
  // The list changes with the size of any file, so it has parts of its own.
  const list = { path: '.', data: listLineOf(entries) };
  const bytes = [list, ...entries].reduce((sum, { data }) => sum + data.length, 0);
  return bytes <= PART_BYTES.min ? wholeParts(entries) : [...split([list]), ...split(entries)];
}
