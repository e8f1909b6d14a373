/**
 * Applies a write-ahead log or a hot journal to its database, in SQLite's file format. SQLite itself would block the
 * thread, parse a container's schema as root, and delete a file that a journal names.
 */
import { type FileHandle, open } from 'node:fs/promises';

/** The lowest bit is set if checksums are big-endian. */
const WAL_MAGIC = 0x37_7f_06_82;
const WAL_HEADER = 32;
const FRAME_HEADER = 24;
const JOURNAL_MAGIC = Buffer.from('d9d505f920a163d7', 'hex');

type Changes = {
  readonly pageSize: number;
  /** The size of the database afterwards. */
  readonly pageCount: number;
  /** By page number: where the log has the page's content. */
  readonly offsets: ReadonlyMap<number, number>;
};

const isSize = (size: number): boolean =>
  size >= 512 && size <= 65_536 && (size & (size - 1)) === 0;

async function readAt(log: FileHandle, at: number, size: number): Promise<Buffer | undefined> {
  const { buffer, bytesRead } = await log.read(Buffer.alloc(size), 0, size, at);
  return bytesRead === size ? buffer : undefined;
}

/** The transactions that were committed before the first invalid frame. */
async function committed(log: FileHandle, header: Buffer): Promise<Changes | undefined> {
  const [magic, pageSize] = [header.readUInt32BE(0), header.readUInt32BE(8)];
  if ((magic & ~1) !== WAL_MAGIC || !isSize(pageSize)) return undefined;
  const word = magic === WAL_MAGIC ? 'readUInt32LE' : 'readUInt32BE';
  let [first, second] = [0, 0];
  const addsUp = (data: Buffer, sum: Buffer): boolean => {
    for (let at = 0; at < data.length; at += 8) {
      first = (first + data[word](at) + second) >>> 0;
      second = (second + data[word](at + 4) + first) >>> 0;
    }
    return first === sum.readUInt32BE(0) && second === sum.readUInt32BE(4);
  };
  if (!addsUp(header.subarray(0, 24), header.subarray(24))) return undefined;
  const salts = header.subarray(16, 24);
  const offsets = new Map<number, number>();
  const pending = new Map<number, number>();
  let pageCount = 0;
  for (let at = WAL_HEADER; ; at += FRAME_HEADER + pageSize) {
    const frame = await readAt(log, at, FRAME_HEADER + pageSize);
    if (frame === undefined || !salts.equals(frame.subarray(8, 16))) break;
    const summed = Buffer.concat([frame.subarray(0, 8), frame.subarray(FRAME_HEADER)]);
    if (frame.readUInt32BE(0) === 0 || !addsUp(summed, frame.subarray(16))) break;
    pending.set(frame.readUInt32BE(0), at + FRAME_HEADER);
    // Only the last frame of a transaction has the database's size.
    if (frame.readUInt32BE(4) === 0) continue;
    pageCount = frame.readUInt32BE(4);
    for (const [page, offset] of pending) offsets.set(page, offset);
    pending.clear();
  }
  return pageCount === 0 ? undefined : { pageSize, pageCount, offsets };
}

/** A journal's record has a page number, the page, and a sum of every 200th byte. */
function isIntact(record: Buffer, nonce: number): boolean {
  const page = record.subarray(4, -4);
  let sum = nonce;
  for (let at = page.length - 200; at > 0; at -= 200) sum += page.readUInt8(at);
  return record.readUInt32BE(0) !== 0 && sum >>> 0 === record.readUInt32BE(record.length - 4);
}

const isJournal = (header: Buffer): boolean => JOURNAL_MAGIC.equals(header.subarray(0, 8));

/** The pages as they were before the unfinished transaction. */
async function original(log: FileHandle, header: Buffer): Promise<Changes | undefined> {
  const [sector, pageSize] = [header.readUInt32BE(20), header.readUInt32BE(24)];
  if (!isSize(sector) || !isSize(pageSize)) return undefined;
  const offsets = new Map<number, number>();
  const changes = { pageSize, pageCount: header.readUInt32BE(16), offsets };
  for (let at = 0; ; at = Math.ceil(at / sector) * sector) {
    const segment = await readAt(log, at, sector);
    if (segment === undefined || !isJournal(segment)) return at === 0 ? undefined : changes;
    at += sector;
    for (let left = segment.readUInt32BE(8); left > 0; left--, at += pageSize + 8) {
      const record = await readAt(log, at, pageSize + 8);
      if (record === undefined || !isIntact(record, segment.readUInt32BE(12))) return changes;
      offsets.set(record.readUInt32BE(0), at + 4);
    }
  }
}

/** Whether the sizes agree with the database's header as it will be. No checksum covers the sizes in a journal. */
async function fits(
  { pageSize, pageCount, offsets }: Changes,
  log: FileHandle,
  database: FileHandle,
): Promise<boolean> {
  // The first transaction of an empty database has no earlier pages.
  if (pageCount === 0) return offsets.size === 0;
  // SQLite has the same limit for a checkpoint.
  if (pageCount * pageSize > (await database.stat()).size + (await log.stat()).size + 65_536)
    return false;
  const header = await readAt(offsets.has(1) ? log : database, offsets.get(1) ?? 0, 100);
  if (header?.readUInt16BE(16) !== (pageSize === 65_536 ? 1 : pageSize)) return false;
  const hasPageCount = header.readUInt32BE(24) === header.readUInt32BE(92);
  return !hasPageCount || header.readUInt32BE(28) <= pageCount;
}

/**
 * Writes in place, and can be repeated after a crash. Like SQLite, it ignores a log with an invalid header.
 * @returns false if the log does not fit the database, which then stays as it is
 */
export async function applyLog(logPath: string, databasePath: string): Promise<boolean> {
  await using log = await open(logPath);
  const header = await readAt(log, 0, WAL_HEADER);
  const changes = header && (await (isJournal(header) ? original : committed)(log, header));
  if (changes === undefined) return true;
  const { pageSize, pageCount, offsets } = changes;
  await using database = await open(databasePath, 'r+');
  if (!(await fits(changes, log, database))) return false;
  for (const [page, offset] of offsets) {
    if (page > pageCount) continue;
    const data = await readAt(log, offset, pageSize);
    const result = data && (await database.write(data, 0, pageSize, (page - 1) * pageSize));
    if (result?.bytesWritten !== pageSize) throw new Error(`cannot write all of page ${page}`);
  }
  await database.truncate(pageCount * pageSize);
  await database.sync();
  return true;
}
