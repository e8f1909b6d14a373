/**
 * The task database of before it was sealed: what it holds is taken over once, and no readable copy of it stays.
 *
 * Whatever a crash comes between, the next start goes on: the file has its old name until all that it holds
 * is on the disk elsewhere, and another one while it is being overwritten.
 */
import { existsSync } from 'node:fs';
import { open as openFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { open } from 'lmdb';
import { syncDirectory } from '../../shared/host/files.ts';
import { checkLmdbFile, LmdbFileError } from '../kit/lmdb-file.ts';
import type { Log } from '../log.ts';

const FILE = 'tasks.mdb';
const SPENT = 'tasks.spent';

/** Begins the checksum at the end of a record; the oldest ones have none. */
const SUM_HEAD = Buffer.from([0xc5, 0x3e]);
const SUM_BYTES = SUM_HEAD.length + 4;

const ZEROS = Buffer.alloc(64 * 1024);

export type PlainTasks = {
  /** Encoded tasks by id, and what this node saw of them. */
  readonly tasks: ReadonlyMap<string, Uint8Array>;
  readonly statuses: ReadonlyMap<string, Uint8Array>;
};

/** @param adopt resolves when everything is on the disk */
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

/** Undefined when it is damaged: a manager says again what is to run here. */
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

/** The record without its checksum. @throws LmdbFileError when it is not as it was written */
function recordIn(value: Buffer): Uint8Array {
  const end = value.length - SUM_BYTES;
  if (end < 0 || !value.subarray(end, end + SUM_HEAD.length).equals(SUM_HEAD)) {
    return Buffer.from(value); // LMDB's own memory is gone when it closes
  }
  const record = Buffer.from(value.subarray(0, end));
  if (crc32(record) === value.readUInt32LE(end + SUM_HEAD.length)) return record;
  throw new LmdbFileError('a record has a wrong checksum');
}

/** Overwrites a file before it goes: its name alone would leave what it held on the disk. */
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
