/**
 * The file that keeps the usage history across restarts. It holds IDs and figures, and no names.
 *
 * It starts with the format's name and a CRC-32 of the rest. Each series follows as: the length of its ID (one
 * byte), the ID, whether it is a share (one byte), and for the hour and the day the newest slot (32 bits) and
 * the ring's values (32-bit floats). Numbers are little-endian.
 */
import { existsSync, readFileSync } from 'node:fs';
import { mkdir } from 'node:fs/promises';
import { dirname } from 'node:path';
import { crc32 } from 'node:zlib';
import { writeFileAtomic } from '../../../shared/host/files.ts';
import { History, newSeries, type Series } from './history.ts';
import type { Ring } from './ring.ts';

const FORMAT = Buffer.from('skein usage 1\n');
const HEAD_BYTES = FORMAT.length + 4;
const ID_BYTES_MAX = 255;

function ringBytes({ last, values }: Ring): Buffer {
  const bytes = Buffer.alloc(4 + values.byteLength);
  bytes.writeUInt32LE(last);
  values.forEach((value, at) => bytes.writeFloatLE(value, 4 + 4 * at));
  return bytes;
}

function encode({ series }: History): Buffer {
  const parts = [...series].flatMap(([id, { isShare, hour, day }]) => {
    const name = Buffer.from(id);
    if (name.length > ID_BYTES_MAX) return [];
    return [Buffer.from([name.length, ...name, Number(isShare)]), ringBytes(hour), ringBytes(day)];
  });
  const bytes = Buffer.concat([FORMAT, Buffer.alloc(4), ...parts]);
  bytes.writeUInt32LE(crc32(bytes.subarray(HEAD_BYTES)), FORMAT.length);
  return bytes;
}

function decode(bytes: Buffer): History {
  if (bytes.length < HEAD_BYTES || !bytes.subarray(0, FORMAT.length).equals(FORMAT)) {
    throw new Error('the file is damaged, or from a newer version');
  }
  if (bytes.readUInt32LE(FORMAT.length) !== crc32(bytes.subarray(HEAD_BYTES))) {
    throw new Error('the file is damaged');
  }
  const all = new Map<string, Series>();
  for (let at = HEAD_BYTES; at < bytes.length;) {
    const idEnd = at + 1 + bytes.readUInt8(at);
    const series = newSeries(bytes.readUInt8(idEnd) === 1);
    all.set(bytes.toString('utf8', at + 1, idEnd), series);
    at = idEnd + 1;
    for (const ring of [series.hour, series.day]) {
      ring.last = bytes.readUInt32LE(at);
      at += 4;
      for (let index = 0; index < ring.values.length; index++, at += 4) {
        ring.values[index] = bytes.readFloatLE(at);
      }
    }
  }
  return new History(all);
}

/** Empty if there is no file. @throws if the file cannot be read, or is damaged */
export const loadHistory = (path: string): History =>
  existsSync(path) ? decode(readFileSync(path)) : new History();

/** Replaces the file as a whole, or not at all. */
export async function saveHistory(path: string, history: History): Promise<void> {
  const bytes = encode(history);
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await writeFileAtomic(path, bytes);
}
