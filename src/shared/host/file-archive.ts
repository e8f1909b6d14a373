/**
 * The archive of a sent directory or file. Before compression with zstd, it is one line of JSON that lists the
 * entries, followed by the content of the files, and by the earlier archives that it carries. Releases store it, so
 * the format must stay readable.
 */
import { createHash } from 'node:crypto';
import { constants, createZstdDecompress, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { isRecord } from '../kit/is-record.ts';
import { ARCHIVE_LIMITS, type Owner, STATE_DIRECTORY } from '../model/data/sent-archives.ts';

/** An earlier archive that follows this one, and supplies the entries of these ignored paths. */
export type Carried = {
  readonly paths: readonly string[];
  /** The number of its secrets, and the size of its files. */
  readonly parts: number;
  readonly bytes: number;
};

type About = {
  /** Paths that the archive leaves out, but that must not be deleted. */
  readonly spared: readonly string[];
  readonly carried: readonly Carried[];
  /** The size of its own files. */
  readonly bytes: number;
  /** Git could not be asked, so no entry is marked as ignored. */
  readonly lacksGit: boolean;
  /** When it was packed, if Git was asked. A deploy's archive is always later than those that it replaces. */
  readonly packedMs?: number;
  /** Key files, which are deleted if an earlier archive has sent them, even as ignored files. */
  readonly withheld?: readonly string[];
  /** For a volume: when it was packed, with or without Git. The latest archive decides which files are withheld. */
  readonly keysMs?: number;
};

export type ArchiveEntry = {
  /** Empty for the first entry, which is the source itself. A directory precedes its entries. */
  readonly path: string;
  readonly kind: 'directory' | 'file' | 'link';
  readonly mode: number;
  /** An ID that is absent is that of the entry's directory. */
  readonly owner?: Partial<Owner>;
  /** If Git ignores the entry: the ignored path that it belongs to, which is its own or that of a directory. */
  readonly ignoredAs?: string;
  /** On the first entry, except in an archive of version 0.3. */
  readonly about?: About;
  /** A file's content, or a link's target. */
  readonly data: Uint8Array;
};

/** An archive's entries, each with the digest of its data in place of the data. It is packed like an archive. */
export type Outline = readonly ArchiveEntry[];

export const EMPTY_DIRECTORY: ArchiveEntry = {
  path: '',
  kind: 'directory',
  mode: 0o755,
  data: new Uint8Array(0),
};

/** Room for the list of entries. */
export const LIST_BYTES_MAX = 16 * 2 ** 20;

export const CARRIED_MAX = 4;

const DIGEST_BYTES = 16;

/** The permissions, and a directory's set-group-ID and sticky bits. */
export const modeBitsOf = (kind: ArchiveEntry['kind']): number =>
  kind === 'directory' ? 0o3777 : 0o777;

export function listLineOf(entries: readonly ArchiveEntry[]): Buffer {
  const list = entries.map(({ path, kind, mode, data, owner, ignoredAs, about }) => {
    const fields = [path, kind, mode, data.length, owner?.uid, owner?.gid, ignoredAs, about];
    return fields.slice(0, fields.findLastIndex((field) => field !== undefined) + 1);
  });
  return Buffer.from(`${JSON.stringify(list)}\n`);
}

/** One zstd frame. An archive may consist of several. */
export const compressed = (bytes: Uint8Array): Buffer =>
  zstdCompressSync(bytes, {
    params: { [constants.ZSTD_c_compressionLevel]: 6, [constants.ZSTD_c_checksumFlag]: 1 },
  });

export const packArchive = (entries: readonly ArchiveEntry[]): Buffer =>
  compressed(Buffer.concat([listLineOf(entries), ...entries.map(({ data }) => data)]));

export const parentOf = (path: string): string => path.slice(0, Math.max(path.lastIndexOf('/'), 0));

export function addWithParents(paths: Set<string>, path: string): void {
  for (let at = path; !paths.has(at); at = parentOf(at)) paths.add(at);
}

/** Whether the set has this path or one of its directories. */
export const isBelowAny = (path: string, paths: ReadonlySet<string>): boolean =>
  paths.has(path) || (path !== '' && isBelowAny(parentOf(path), paths));

/** Whether the path names something inside a directory, other than Skein's own state. */
export const isEntryPath = (path: string): boolean =>
  path.split('/', 1)[0] !== STATE_DIRECTORY &&
  path.split('/').every((name) => !['', '.', '..'].includes(name) && !name.includes('\0'));

export const isArchivePath = (value: unknown): value is string =>
  typeof value === 'string' && (value === '' || isEntryPath(value));

const isCount = (value: unknown): value is number =>
  typeof value === 'number' && Number.isInteger(value) && value >= 0 && value < 2 ** 32 - 1;

const isKind = (value: unknown): value is ArchiveEntry['kind'] =>
  value === 'directory' || value === 'file' || value === 'link';

type Fields = Readonly<Record<string, unknown>>;

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);
const countOf = (value: unknown): number => (isCount(value) ? value : 0);

const parseAbout = ({
  spared,
  carried,
  bytes,
  lacksGit,
  packedMs,
  withheld,
  keysMs,
}: Fields): About => ({
  spared: listOf(spared).filter(isArchivePath),
  carried: listOf(carried)
    .filter(isRecord)
    .slice(0, CARRIED_MAX)
    .map((each) => ({
      paths: listOf(each['paths']).filter(isArchivePath),
      parts: countOf(each['parts']),
      bytes: countOf(each['bytes']),
    })),
  bytes: countOf(bytes),
  lacksGit: lacksGit === true,
  ...(typeof packedMs === 'number' && { packedMs }),
  ...(typeof keysMs === 'number' && { keysMs }),
  ...(withheld !== undefined && { withheld: listOf(withheld).filter(isArchivePath) }),
});

export const packedMsOf = (outline: Outline): number | undefined => outline[0]?.about?.packedMs;

/** Adds the entries that an earlier archive has for these ignored paths, with their directories. */
export function withCarried(
  entries: readonly ArchiveEntry[],
  earlier: readonly ArchiveEntry[],
  { paths }: Carried,
): readonly ArchiveEntry[] {
  const [all, carried, directories] = [
    new Map(entries.map((entry) => [entry.path, entry])),
    new Set(paths),
    new Set<string>(),
  ];
  for (const path of paths) for (let at = path; at !== ''; at = parentOf(at)) directories.add(at);
  for (const entry of earlier) {
    const { path, ignoredAs } = entry;
    const isWanted = ignoredAs === undefined ? directories.has(path) : carried.has(ignoredAs);
    if (isWanted && all.get(parentOf(path))?.kind === 'directory') all.getOrInsert(path, entry);
  }
  if (all.size > ARCHIVE_LIMITS.entries) throw new Error('the archive has too many entries');
  return [...all.values()];
}

type Listed = { readonly entry: Omit<ArchiveEntry, 'data'>; readonly size: number };

function parseList(line: string, bytesMax: number): readonly Listed[] {
  const list: unknown = JSON.parse(line);
  if (!Array.isArray(list) || list.length === 0 || list.length > ARCHIVE_LIMITS.entries)
    throw new Error('the archive has no valid list of entries');
  const kinds = new Map<string, ArchiveEntry['kind']>();
  let bytes = 0;
  return list.map((item: unknown, index) => {
    const fields: readonly unknown[] = Array.isArray(item) ? item : [];
    const [path, kind, mode, size, uid, gid, ignoredAs, about] = fields;
    const isValid =
      typeof path === 'string' &&
      isKind(kind) &&
      isCount(mode) &&
      isCount(size) &&
      bytes + size <= bytesMax &&
      !kinds.has(path) &&
      (index === 0 ? path === '' : isEntryPath(path) && kinds.get(parentOf(path)) === 'directory');
    if (!isValid) throw new Error(`entry ${index + 1} of the archive is invalid`);
    kinds.set(path, kind);
    bytes += size;
    const entry = {
      path,
      kind,
      mode: mode & modeBitsOf(kind),
      ...(isCount(gid) && { owner: { ...(isCount(uid) && { uid }), gid } }),
      ...(isArchivePath(ignoredAs) && { ignoredAs }),
      ...(isRecord(about) && { about: parseAbout(about) }),
    };
    return { entry, size };
  });
}

/** @throws Error if the archive is damaged, too large, or has a path that leads out of it */
export function unpackArchive(archive: Uint8Array): readonly ArchiveEntry[] {
  const maxOutputLength = ARCHIVE_LIMITS.bytes + LIST_BYTES_MAX;
  // Files that do not compress then fit in one chunk, which is not copied again.
  const chunkSize = archive.length + 64 * 1024;
  const bytes = zstdDecompressSync(archive, { maxOutputLength, chunkSize });
  let offset = 0;
  const next = (): readonly ArchiveEntry[] => {
    const length = bytes.subarray(offset, offset + LIST_BYTES_MAX).indexOf('\n') + 1;
    const line = bytes.toString('utf8', offset, (offset += length));
    return parseList(line, bytes.length - offset).map(({ entry, size }) => ({
      ...entry,
      data: bytes.subarray(offset, (offset += size)),
    }));
  };
  let entries = next();
  // An outline has the carried entries in its own list.
  for (const carried of offset < bytes.length ? (entries[0]?.about?.carried ?? []) : [])
    entries = withCarried(entries, next(), carried);
  return entries;
}

/** The result has the carried entries in its own list. */
export const archiveWithout = (archive: Uint8Array, files: readonly string[]): Buffer =>
  packArchive(
    unpackArchive(archive)
      .filter(({ path, kind }) => kind !== 'file' || !files.includes(path))
      .map(({ about, ...entry }) => ({
        ...entry,
        ...(about && { about: { ...about, carried: [] } }),
      })),
  );

export const dataDigestOf = (data: Uint8Array | string): Buffer =>
  createHash('sha256').update(data).digest().subarray(0, DIGEST_BYTES);

export const outlineOf = (entries: readonly ArchiveEntry[]): Outline =>
  entries.map((entry) => ({ ...entry, data: dataDigestOf(entry.data) }));

/**
 * Reads an archive in small pieces, so that a manager never holds its files.
 * @throws Error as `unpackArchive` does
 */
export async function readOutline(archive: Uint8Array): Promise<Outline> {
  const stream = createZstdDecompress({ chunkSize: 64 * 1024 }).end(archive);
  const pieces: AsyncIterator<Buffer> = stream[Symbol.asyncIterator]();
  const nextPiece = async (): Promise<Buffer> => {
    const next = await pieces.next();
    if (next.done === true) throw new Error('the archive is incomplete');
    return next.value;
  };
  let piece: Buffer = Buffer.alloc(0);
  const nextOutline = async (): Promise<Outline> => {
    const line: Buffer[] = [];
    for (let bytes = 0; !piece.includes('\n'); piece = await nextPiece()) {
      if ((bytes += piece.length) > LIST_BYTES_MAX) throw new Error('the archive is too large');
      line.push(piece);
    }
    const end = piece.indexOf('\n') + 1;
    line.push(piece.subarray(0, end));
    piece = piece.subarray(end);
    const outline: ArchiveEntry[] = [];
    for (const { entry, size } of parseList(Buffer.concat(line).toString(), ARCHIVE_LIMITS.bytes)) {
      const hash = createHash('sha256');
      let left = size;
      for (; left > piece.length; piece = await nextPiece()) {
        hash.update(piece);
        left -= piece.length;
      }
      hash.update(piece.subarray(0, left));
      piece = piece.subarray(left);
      outline.push({ ...entry, data: hash.digest().subarray(0, DIGEST_BYTES) });
    }
    return outline;
  };
  try {
    let outline = await nextOutline();
    for (const carried of outline[0]?.about?.carried ?? [])
      outline = withCarried(outline, await nextOutline(), carried);
    return outline;
  } finally {
    stream.destroy();
  }
}
