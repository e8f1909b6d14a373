/**
 * A block: consecutive lines of one task, compressed and encrypted. Files are sequences of blocks.
 *
 * The header is plain, so that a search skips blocks without decrypting them. Little-endian:
 * magic (4), body length (4), task key (6), flags (2), first and last time (8 each), CRC-32 of all that (4).
 * The body is a nonce (12), AES-256-GCM of zstd of msgpack, and the tag (16). The tag also covers the header.
 */
import { createCipheriv, createDecipheriv, hash, hkdfSync, randomBytes } from 'node:crypto';
import { constants, crc32, zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import { Packr } from 'msgpackr';
import { type LogLine, SHORT_TASK_ID } from '../../../shared/model/monitoring/stored-lines.ts';
import type { LoggedTask } from '../../../shared/wire/gen/log_store.ts';

const MAGIC = Buffer.from('SKL1');
const HEADER_BYTES = 36;
const CRC_AT = HEADER_BYTES - 4;
const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const ENDED = 1;
const ALGORITHM = 'aes-256-gcm';
const ZSTD = { params: { [constants.ZSTD_c_compressionLevel]: 1 } };

/** How far a stream was read: the time of its last record, and how many records had that time. */
export type StreamCursor = readonly [timeUs: number, count: number];
export type Cursor = readonly [stdout: StreamCursor, stderr: StreamCursor];

export type Block = {
  readonly task: LoggedTask;
  /** Numbered consecutively; their times never decrease. Only a task's last block can be empty. */
  readonly lines: readonly LogLine[];
  readonly nextNumber: number;
  readonly cursor: Cursor;
  /** The time of the last line, or of the task's end. */
  readonly lastUs: number;
  readonly hasEnded: boolean;
};

export type BlockHeader = {
  readonly offset: number;
  /** Of the whole block. */
  readonly length: number;
  readonly taskKey: number;
  readonly hasEnded: boolean;
  readonly firstUs: number;
  readonly lastUs: number;
};

type Body = [
  task: [id: string, serviceId: string, serviceName: string, slotName: string, stack: string],
  nextNumber: number,
  cursor: Cursor,
  lines: [sinceFirstUs: number, stderr: boolean, data: Uint8Array][],
];

const packr = new Packr({ useRecords: false });

/** The same for a task's ID and its short form. */
export const taskKeyOf = (taskId: string): number =>
  hash('sha256', taskId.slice(0, SHORT_TASK_ID), 'buffer').readUIntLE(0, 6);

function headerAt(bytes: Buffer, at: number): BlockHeader | undefined {
  if (at + HEADER_BYTES > bytes.length) return undefined;
  if (crc32(bytes.subarray(at, at + CRC_AT)) !== bytes.readUInt32LE(at + CRC_AT)) return undefined;
  return {
    offset: at,
    length: HEADER_BYTES + bytes.readUInt32LE(at + 4),
    taskKey: bytes.readUIntLE(at + 8, 6),
    hasEnded: (bytes.readUInt16LE(at + 14) & ENDED) !== 0,
    firstUs: bytes.readDoubleLE(at + 16),
    lastUs: bytes.readDoubleLE(at + 24),
  };
}

/** The headers of a file's complete blocks. After damage it continues at the next valid header. */
export function headersIn(bytes: Buffer): BlockHeader[] {
  const headers: BlockHeader[] = [];
  for (let at = 0; at >= 0 && at < bytes.length;) {
    const header = headerAt(bytes, at);
    const isWhole = header !== undefined && at + header.length <= bytes.length;
    if (isWhole) headers.push(header);
    at = isWhole ? at + header.length : bytes.indexOf(MAGIC, at + 1);
  }
  return headers;
}

export class BlockCodec {
  readonly #key: Buffer;

  constructor(nodeKey: Uint8Array) {
    this.#key = Buffer.from(hkdfSync('sha256', nodeKey, '', 'skein log store', 32));
  }

  encode({ task, lines, nextNumber, cursor, lastUs, hasEnded }: Block): Buffer {
    const firstUs = lines[0]?.timeUs ?? lastUs;
    const body: Body = [
      [task.taskId, task.serviceId, task.serviceName, task.slotName, task.stack],
      nextNumber,
      cursor,
      lines.map(({ timeUs, stderr, data }) => [timeUs - firstUs, stderr, data]),
    ];
    const compressed = zstdCompressSync(packr.pack(body), ZSTD);
    const header = Buffer.alloc(HEADER_BYTES);
    header.set(MAGIC);
    header.writeUInt32LE(NONCE_BYTES + compressed.length + TAG_BYTES, 4);
    header.writeUIntLE(taskKeyOf(task.taskId), 8, 6);
    header.writeUInt16LE(hasEnded ? ENDED : 0, 14);
    header.writeDoubleLE(firstUs, 16);
    header.writeDoubleLE(lastUs, 24);
    header.writeUInt32LE(crc32(header.subarray(0, CRC_AT)), CRC_AT);
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(ALGORITHM, this.#key, nonce).setAAD(header);
    const encrypted = [cipher.update(compressed), cipher.final()];
    return Buffer.concat([header, nonce, ...encrypted, cipher.getAuthTag()]);
  }

  /** Undefined for a block that is damaged or has another key. */
  decode(bytes: Buffer): Block | undefined {
    const header = headerAt(bytes, 0);
    const compressed = header && this.#decrypt(bytes);
    if (header === undefined || compressed === undefined) return undefined;
    // Authenticated, so `encode` wrote it.
    const [names, nextNumber, cursor, rows]: Body = packr.unpack(zstdDecompressSync(compressed));
    const [taskId, serviceId, serviceName, slotName, stack] = names;
    const task = { taskId, serviceId, serviceName, slotName, stack, nodeId: '' };
    const lines = rows.map(([sinceFirstUs, stderr, data], index) => ({
      task,
      timeUs: header.firstUs + sinceFirstUs,
      number: nextNumber - rows.length + index,
      stderr,
      data,
    }));
    return { task, lines, nextNumber, cursor, lastUs: header.lastUs, hasEnded: header.hasEnded };
  }

  #decrypt(bytes: Buffer): Buffer | undefined {
    const start = HEADER_BYTES + NONCE_BYTES;
    if (bytes.length < start + TAG_BYTES) return undefined;
    const decipher = createDecipheriv(ALGORITHM, this.#key, bytes.subarray(HEADER_BYTES, start));
    decipher.setAAD(bytes.subarray(0, HEADER_BYTES)).setAuthTag(bytes.subarray(-TAG_BYTES));
    const plain = decipher.update(bytes.subarray(start, -TAG_BYTES));
    try {
      decipher.final();
      return plain;
    } catch {
      return undefined;
    }
  }
}
