/**
 * The archive of a sent directory or file. Before compression with zstd, it is one line of JSON that lists the
 * entries, followed by the content of the files. Releases store it, so the format must stay readable.
 */
import { constants, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { ARCHIVE_LIMITS, type Owner, STATE_DIRECTORY } from '../model/sent-archives.ts';

export type ArchiveEntry = {
  /** Empty for the first entry, which is the source itself. A directory precedes its entries. */
  readonly path: string;
  readonly kind: 'directory' | 'file' | 'link';
  readonly mode: number;
  /** Only if it differs from that of the entry's directory. */
  readonly owner?: Owner;
  /** A file's content, or a link's target. */
  readonly data: Uint8Array;
};

/** Room for the list of entries. */
export const LIST_BYTES_MAX = 16 * 2 ** 20;

export function packArchive(entries: readonly ArchiveEntry[]): Buffer {
  const list = entries.map(({ path, kind, mode, data, owner }) => [
    path,
    kind,
    mode,
    data.length,
    ...(owner === undefined ? [] : [owner.uid, owner.gid]),
  ]);
  const parts = [Buffer.from(`${JSON.stringify(list)}\n`), ...entries.map(({ data }) => data)];
  const params = { [constants.ZSTD_c_compressionLevel]: 6, [constants.ZSTD_c_checksumFlag]: 1 };
  return zstdCompressSync(Buffer.concat(parts), { params });
}

export const parentOf = (path: string): string => path.slice(0, Math.max(path.lastIndexOf('/'), 0));

/** Whether the path names something inside a directory, other than Skein's own state. */
export const isEntryPath = (path: string): boolean =>
  path.split('/', 1)[0] !== STATE_DIRECTORY &&
  path.split('/').every((name) => !['', '.', '..'].includes(name) && !name.includes('\0'));

const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 32 - 1;

const isKind = (value: unknown): value is ArchiveEntry['kind'] =>
  value === 'directory' || value === 'file' || value === 'link';

/** @throws Error if the archive is damaged, too large, or has a path that leads out of it */
export function unpackArchive(archive: Uint8Array): readonly ArchiveEntry[] {
  const maxOutputLength = ARCHIVE_LIMITS.bytes + LIST_BYTES_MAX;
  const bytes = zstdDecompressSync(archive, { maxOutputLength });
  let offset = bytes.subarray(0, LIST_BYTES_MAX).indexOf('\n') + 1;
  const list: unknown = JSON.parse(bytes.toString('utf8', 0, offset));
  if (!Array.isArray(list) || list.length === 0 || list.length > ARCHIVE_LIMITS.entries)
    throw new Error('the archive has no valid list of entries');
  const kinds = new Map<string, ArchiveEntry['kind']>();
  return list.map((item: unknown, index) => {
    const [path, kind, mode, size, uid, gid]: readonly unknown[] = Array.isArray(item) ? item : [];
    const isValid =
      typeof path === 'string' &&
      isKind(kind) &&
      isCount(mode) &&
      isCount(size) &&
      offset + size <= bytes.length &&
      !kinds.has(path) &&
      (index === 0 ? path === '' : isEntryPath(path) && kinds.get(parentOf(path)) === 'directory');
    if (!isValid) throw new Error(`entry ${index + 1} of the archive is invalid`);
    kinds.set(path, kind);
    offset += size;
    const data = bytes.subarray(offset - size, offset);
    const owner = isCount(uid) && isCount(gid) && { owner: { uid, gid } };
    return { path, kind, mode: mode & 0o777, data, ...owner };
  });
}
