/**
 * Migrates the old, unencrypted task database, and leaves no readable copy.
 *
 * The next start resumes after a crash at any point: the file keeps its name until its content is
 * durable in the new database, and is renamed before it is overwritten.
 */
import { existsSync } from 'node:fs';
import { open as openFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { open } from 'lmdb';
import { syncDirectory } from '../../../shared/host/files.ts';
import { checkLmdbFile, LmdbFileError } from '../../base/kit/lmdb-file.ts';
import type { Log } from '../../log.ts';

const FILE = 'tasks.mdb';
const SPENT = 'tasks.spent';

/** Precedes the checksum at the end of a record; the oldest records have none. */
const SUM_HEAD = Buffer.from([0xc5, 0x3e]);
const SUM_BYTES = SUM_HEAD.length + 4;

const ZEROS = Buffer.alloc(64 * 1024);

export type PlainTasks = {
  /** Encoded tasks and their local statuses, by ID. */
  readonly tasks: ReadonlyMap<string, Uint8Array>;
  readonly statuses: ReadonlyMap<string, Uint8Array>;
};

/** @param adopt must resolve only when the data is durable */
export async function takeOverPlainTasks(
  directory: string,
  log: Log,
  adopt: (plain: PlainTasks) => Promise<void>,
): Promise<void> {
  const path = join(directory, FILE);
  const spent = join(directory, SPENT);
  if (existsSync(path)) {
    const plain = await readPlain(path, log);
    if (plain !== undefined) await adopt(plain);
    await rename(path, spent);
    await syncDirectory(directory);
  }
  await rm(`${path}-lock`, { force: true });
  if (existsSync(spent)) await wipe(spent);
}

/** Undefined if the file is corrupt; the manager then resends the tasks. */
async function readPlain(path: string, log: Log): Promise<PlainTasks | undefined> {
  try {
    checkLmdbFile(path);
    const root = open<Buffer, string>({ path, encoding: 'binary', maxDbs: 2 });
    try {
      const [tasks, statuses] = ['tasks', 'statuses'].map((name) => {
        const table = root.openDB<Buffer, string>({ name, encoding: 'binary' });
        return new Map([...table.getRange({})].map(({ key, value }) => [key, recordIn(value)]));
      });
      return { tasks: tasks ?? new Map(), statuses: statuses ?? new Map() };
    } finally {
      await root.close();
    }
  } catch (error) {
    if (!(error instanceof LmdbFileError)) throw error;
    log.warn({ error }, `${path} is corrupt; tasks will be fetched from the manager`);
    return undefined;
  }
}

/** The record without its checksum. @throws LmdbFileError on a checksum mismatch */
function recordIn(value: Buffer): Uint8Array {
  const end = value.length - SUM_BYTES;
  if (end < 0 || !value.subarray(end, end + SUM_HEAD.length).equals(SUM_HEAD)) {
    return Buffer.from(value); // copied, as LMDB unmaps its memory on close
  }
  const record = Buffer.from(value.subarray(0, end));
  if (crc32(record) === value.readUInt32LE(end + SUM_HEAD.length)) return record;
  throw new LmdbFileError('a record has a wrong checksum');
}

/** Overwrites a file before deleting it, because unlinking leaves the content on disk. */
async function wipe(path: string): Promise<void> {
  const file = await openFile(path, 'r+');
  try {
    const { size } = await file.stat();
    for (let at = 0; at < size; at += ZEROS.length) {
      await file.write(ZEROS, 0, Math.min(ZEROS.length, size - at), at);
    }
    await file.sync();
  } finally {
    await file.close();
  }
  await rm(path);
}
