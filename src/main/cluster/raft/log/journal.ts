/**
 * Reads and removes the write-ahead journal that versions up to 0.5 kept in front of the database.
 *
 * Records have a checksum and a number that never resets; the journal ends where the next number's
 * record is missing or incomplete. Writes did not overlap, so only the last record can be torn. A
 * torn write loses whole sectors, so a single wrong byte is disk corruption, and is repaired.
 */
import { existsSync, readFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { repairByte } from './repair-byte.ts';

/** The size of the file, which is fully written at creation. */
export const JOURNAL_BYTES = 8 * 1024 * 1024;

/** The record header: checksum of everything after it, content length, record number. */
const HEAD_BYTES = 16;

/** The position up to which the journal's records are also in the database. */
export type JournalPosition = {
  /** Number of the last such record. */
  readonly number: number;
  /** Where the next one begins. */
  readonly offset: number;
};

/** The file is missing or truncated, or has an unreadable record before the end. */
export class JournalError extends Error {
  override readonly name = 'JournalError';
}

export type JournalTail = {
  readonly contents: readonly Buffer[];
  readonly end: JournalPosition;
  /** The number of records in which a corrupt byte was repaired. */
  readonly repaired: number;
};

/**
 * Reads the records after `mark`.
 * @param isGenuine authenticates the content of a repaired record
 * @throws JournalError if the file is missing or corrupt
 */
export function readJournal(
  path: string,
  mark: JournalPosition,
  isGenuine: (content: Buffer) => boolean,
): JournalTail {
  if (!existsSync(path)) throw new JournalError('the journal is missing');
  const bytes = readFileSync(path);
  if (bytes.length !== JOURNAL_BYTES) {
    throw new JournalError(`it has ${bytes.length} bytes instead of ${JOURNAL_BYTES}`);
  }
  const contents: Buffer[] = [];
  let { number, offset } = mark;
  let repaired = 0;
  for (;;) {
    let content = recordAt(bytes, offset, number + 1);
    if (content === undefined) {
      content = repairedAt(bytes, offset, number + 1);
      if (content === undefined || !isGenuine(content)) break;
      repaired += 1;
    }
    contents.push(content);
    number += 1;
    offset += HEAD_BYTES + content.length;
  }
  checkEnd(bytes, offset, number + 1);
  return { contents, end: { number, offset }, repaired };
}

/** Whether the file exists and has had a record since it was created or marked as unused. */
export function isJournalUsed(path: string): boolean {
  if (!existsSync(path)) return false;
  return readFileSync(path)
    .subarray(0, HEAD_BYTES)
    .some((byte) => byte !== 0);
}

/** Durably erases the first record's header. The database must have all records. */
export async function markJournalUnused(path: string): Promise<void> {
  await using file = await open(path, 'r+');
  await file.writeFile(Buffer.alloc(HEAD_BYTES));
  await file.datasync();
}

/** Checks that no record follows the unreadable one, because only the last can be torn. */
function checkEnd(bytes: Buffer, offset: number, number: number): void {
  const next = Buffer.alloc(8);
  next.writeDoubleLE(number + 1);
  for (let at = offset; (at = bytes.indexOf(next, at)) !== -1; at += 1) {
    if (at - 8 > offset && recordAt(bytes, at - 8, number + 1) !== undefined) {
      throw new JournalError(`cannot read the record at offset ${offset}`);
    }
  }
}

/** The content of record `number`; undefined unless it is intact at `offset`. */
function recordAt(bytes: Buffer, offset: number, number: number): Buffer | undefined {
  const body = offset + HEAD_BYTES;
  if (body > bytes.length) return undefined;
  const end = body + bytes.readUInt32LE(offset + 4);
  if (end > bytes.length || bytes.readDoubleLE(offset + 8) !== number) return undefined;
  const sound = crc32(bytes.subarray(offset + 4, end)) === bytes.readUInt32LE(offset);
  return sound ? bytes.subarray(body, end) : undefined;
}

/** Like `recordAt`, for a record with one corrupt byte. */
function repairedAt(bytes: Buffer, offset: number, number: number): Buffer | undefined {
  const body = offset + HEAD_BYTES;
  if (body > bytes.length) return undefined;
  const checksum = bytes.readUInt32LE(offset);
  const length = bytes.readUInt32LE(offset + 4);
  if (length > 0 && body + length <= bytes.length) {
    const repaired = repairByte(bytes.subarray(offset + 4, body + length), checksum);
    const isIt = repaired?.readUInt32LE(0) === length && repaired.readDoubleLE(4) === number;
    if (isIt) return repaired.subarray(HEAD_BYTES - 4);
  }
  return bytes.readDoubleLE(offset + 8) === number ? withLength(bytes, offset) : undefined;
}

/** The record's content if the corrupt byte is in its length field. */
function withLength(bytes: Buffer, offset: number): Buffer | undefined {
  const body = offset + HEAD_BYTES;
  const head = Buffer.from(bytes.subarray(offset + 4, body));
  for (let at = 0; at < 4; at += 1) {
    const found = head[at] ?? 0;
    for (let byte = 0; byte < 256; byte += 1) {
      head[at] = byte;
      const end = body + head.readUInt32LE(0);
      if (end > bytes.length) break;
      const content = bytes.subarray(body, end);
      if (crc32(content, crc32(head)) === bytes.readUInt32LE(offset)) return content;
    }
    head[at] = found;
  }
  return undefined;
}
