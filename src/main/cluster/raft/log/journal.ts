/**
 * A write-ahead journal of the saves since the last database write. Each save is one synced write
 * into preallocated space, which is about as fast as the disk allows.
 *
 * The file is rewound when the database has all of its records. Records have a checksum and a
 * number that never resets; the journal ends where the next number's record is missing or
 * incomplete. Writes do not overlap, so only the last record can be torn. A torn write loses whole
 * sectors, so a single wrong byte is disk corruption, and is repaired.
 */
import assert from 'node:assert/strict';
import {
  closeSync,
  constants,
  existsSync,
  fsyncSync,
  openSync,
  readFileSync,
  write,
  writeFileSync,
} from 'node:fs';
import { dirname } from 'node:path';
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

export const JOURNAL_START: JournalPosition = { number: 0, offset: 0 };

/** The file is missing or truncated, or has an unreadable record before the end. */
export class JournalError extends Error {
  override readonly name = 'JournalError';
}

export class Journal {
  readonly #path: string;
  #file: number | undefined;
  #number = 0;
  #offset = 0;
  #repaired = 0;

  constructor(path: string) {
    this.#path = path;
  }

  /** Whether the file exists and has ever had a record. */
  wasUsed(): boolean {
    if (!existsSync(this.#path)) return false;
    return readFileSync(this.#path)
      .subarray(0, HEAD_BYTES)
      .some((byte) => byte !== 0);
  }

  /** Creates the file, or empties it. */
  create(): void {
    const file = openSync(this.#path, 'w', 0o600);
    try {
      writeFileSync(file, Buffer.alloc(JOURNAL_BYTES));
      fsyncSync(file);
    } finally {
      closeSync(file);
    }
    const directory = openSync(dirname(this.#path), 'r');
    try {
      fsyncSync(directory);
    } finally {
      closeSync(directory);
    }
  }

  /**
   * Opens the file for appending after its last record.
   * @param isGenuine authenticates the content of a repaired record
   * @returns the contents of the records after `mark`
   * @throws JournalError if the file is missing or corrupt
   */
  open(mark: JournalPosition, isGenuine: (content: Buffer) => boolean): Buffer[] {
    if (!existsSync(this.#path)) throw new JournalError('the journal is missing');
    const bytes = readFileSync(this.#path);
    if (bytes.length !== JOURNAL_BYTES) {
      throw new JournalError(`it has ${bytes.length} bytes instead of ${JOURNAL_BYTES}`);
    }
    const contents: Buffer[] = [];
    let { number, offset } = mark;
    for (;;) {
      const content =
        recordAt(bytes, offset, number + 1) ??
        this.#repair(repairedAt(bytes, offset, number + 1), isGenuine);
      if (content === undefined) break;
      contents.push(content);
      number += 1;
      offset += HEAD_BYTES + content.length;
    }
    this.#checkEnd(bytes, offset, number + 1);
    this.#number = number;
    this.#offset = offset;
    this.#file = openSync(this.#path, constants.O_WRONLY | constants.O_DSYNC);
    return contents;
  }

  #repair(
    content: Buffer | undefined,
    isGenuine: (content: Buffer) => boolean,
  ): Buffer | undefined {
    if (content === undefined || !isGenuine(content)) return undefined;
    this.#repaired += 1;
    return content;
  }

  /** The number of records in which a corrupt byte was repaired. */
  get repaired(): number {
    return this.#repaired;
  }

  /** Checks that no record follows the unreadable one, because only the last can be torn. */
  #checkEnd(bytes: Buffer, offset: number, number: number): void {
    const next = Buffer.alloc(8);
    next.writeDoubleLE(number + 1);
    for (let at = offset; (at = bytes.indexOf(next, at)) !== -1; at += 1) {
      if (at - 8 > offset && recordAt(bytes, at - 8, number + 1) !== undefined) {
        throw new JournalError(`cannot read the record at offset ${offset}`);
      }
    }
  }

  /** The end of the journal. */
  get mark(): JournalPosition {
    return { number: this.#number, offset: this.#offset };
  }

  fits(bytes: number): boolean {
    return this.#offset + HEAD_BYTES + bytes <= JOURNAL_BYTES;
  }

  /** Appends a record, which must fit. Resolves when it is durable. Calls must not overlap. */
  append(parts: readonly Uint8Array[]): Promise<void> {
    const record = Buffer.concat([Buffer.allocUnsafe(HEAD_BYTES), ...parts]);
    assert(this.fits(record.length - HEAD_BYTES), 'a record does not fit in the journal');
    record.writeUInt32LE(record.length - HEAD_BYTES, 4);
    record.writeDoubleLE((this.#number += 1), 8);
    record.writeUInt32LE(crc32(record.subarray(4)), 0);
    const at = this.#offset;
    this.#offset += record.length;
    return this.#write(record, at);
  }

  /** Rewinds to offset 0. The caller must store all records elsewhere, with the returned mark. */
  rewind(): JournalPosition {
    this.#offset = 0;
    return this.mark;
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  #write(record: Buffer, at: number): Promise<void> {
    const file = this.#file;
    assert(file !== undefined, 'the journal is not open');
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    const from = (done: number): void =>
      write(file, record, done, record.length - done, at + done, (error, written) => {
        if (error !== null) reject(error);
        else if (done + written < record.length) from(done + written);
        else resolve();
      });
    from(0);
    return promise;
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
