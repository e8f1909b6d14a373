/** An encrypted database with synced transactions, for the raft log and a node's tasks. */
import { closeSync, openSync } from 'node:fs';
import { dirname } from 'node:path';
import { open, type Database as Table, type Key, type RootDatabase } from 'lmdb';
import { isDiskFailure } from '../../../../shared/kit/why.ts';
import { diskError } from '../../../base/kit/disk-error.ts';
import { hasRoom } from '../../../base/kit/disk-room.ts';
import type { Cipher } from './cipher.ts';

/** The approximate size of one short transaction. */
export const SHORT = { records: 512, bytes: 512 * 1024 } as const;

/** Another process has the log open. Two writers would overwrite each other's data. */
export class LogInUseError extends Error {
  override readonly name = 'LogInUseError';

  constructor(directory: string, pid: number) {
    super(`${directory} is in use by process ${pid}; stop that process first`);
  }
}

const TABLES_MAX = 4;

export class EncryptedDatabase implements AsyncDisposable {
  readonly #root: RootDatabase<Buffer, string>;
  readonly #cipher: Cipher;
  readonly #path: string;

  constructor(path: string, cipher: Cipher) {
    this.#path = path;
    this.#cipher = cipher;
    try {
      this.#root = open<Buffer, string>({
        path,
        encoding: 'binary',
        maxDbs: TABLES_MAX,
        overlappingSync: false, // a promise resolves when its transaction is synced
        eventTurnBatching: false, // it causes unhandled rejections when a commit fails
      });
    } catch (error) {
      throw diskError(path, error);
    }
  }

  /** @param place names a key's record for encryption, so that records cannot be swapped. */
  table<K extends Key>(name: string, place: (key: K) => string): EncryptedTable<K> {
    const table = this.#root.openDB<Buffer, K>({ name, encoding: 'binary' });
    return new EncryptedTable<K>(this, { table, cipher: this.#cipher, place });
  }

  /**
   * Checks that no other process has the database open. Call it after a first read: that adds a
   * process to the reader list until it exits, so two that open it at once both detect the other.
   * @throws LogInUseError
   */
  assertOurs(directory: string): void {
    this.#root.readerCheck(); // removes dead processes from the list
    for (const [, pid] of this.#root.readerList().matchAll(/^\s*(\d+)\s/gm)) {
      if (Number(pid) === process.pid) continue;
      void this.#root.close();
      throw new LogInUseError(directory, Number(pid));
    }
  }

  /** Commits the changes that `puts` makes as one transaction; resolves when it is durable. */
  async write(puts: () => void): Promise<void> {
    this.#requireWritable();
    await this.#root.batch(puts).catch(failed);
  }

  /** Runs `run` in its own transaction, which sees all earlier writes. Resolves when durable. */
  async transaction<T>(run: () => T): Promise<T> {
    this.#requireWritable();
    return await this.#root.transaction(run).catch(failed);
  }

  /** Keeps lmdb from a failing page write: its message can overflow its buffer, and it prints to the daemon log. */
  #requireWritable(): void {
    if (!hasRoom(dirname(this.#path), SHORT.bytes)) throw diskError(this.#path, 'ENOSPC');
    try {
      closeSync(openSync(this.#path, 'r+'));
    } catch (error) {
      // Other errors, such as too many open files, do not affect a database that is open.
      if (isDiskFailure(error)) throw diskError(this.#path, error);
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#root.close();
  }
}

/** Throws the cause of a failed commit, which lmdb provides as a separate promise. */
async function failed(error: unknown): Promise<never> {
  if (error instanceof Error && 'commitError' in error) await error.commitError;
  throw error;
}

type TableOptions<K extends Key> = {
  readonly table: Table<Buffer, K>;
  readonly cipher: Cipher;
  readonly place: (key: K) => string;
};

export class EncryptedTable<K extends Key> {
  readonly #database: EncryptedDatabase;
  readonly #table: Table<Buffer, K>;
  readonly #cipher: Cipher;
  readonly #place: (key: K) => string;

  constructor(database: EncryptedDatabase, { table, cipher, place }: TableOptions<K>) {
    this.#database = database;
    this.#table = table;
    this.#cipher = cipher;
    this.#place = place;
  }

  has(key: K): boolean {
    return this.#table.doesExist(key);
  }

  /** @throws DecryptError */
  get(key: K): Buffer | undefined {
    const encrypted = this.#table.get(key);
    return encrypted === undefined ? undefined : this.#cipher.open(this.#place(key), encrypted);
  }

  encrypt(key: K, plain: Uint8Array): Buffer {
    return this.#cipher.encrypt(this.#place(key), plain);
  }

  /** @throws DecryptError */
  decrypt(key: K, encrypted: Uint8Array): Buffer {
    return this.#cipher.open(this.#place(key), encrypted);
  }

  /** Within a `Database.write`. */
  put(key: K, plain: Uint8Array): void {
    this.putEncrypted(key, this.encrypt(key, plain));
  }

  /** Within a `Database.write`. */
  putEncrypted(key: K, encrypted: Buffer): void {
    void this.#table.put(key, encrypted);
  }

  /** Within a `Database.write`. */
  remove(key: K): void {
    void this.#table.remove(key);
  }

  /** Iterates in key order; `encryptedBytes` is the stored size. @throws DecryptError */
  *range(start: K, end?: K): Generator<{ key: K; value: Buffer; encryptedBytes: number }, void> {
    for (const { key, value } of this.#table.getRange({
      start,
      ...(end !== undefined && { end }),
    })) {
      const opened = this.#cipher.open(this.#place(key), value);
      yield { key, value: opened, encryptedBytes: value.length };
    }
  }

  keys(): Iterable<K> {
    return this.#table.getKeys({});
  }

  /** Removes the keys that match `isGone`, up to the first `isEnd`, in short transactions. */
  async removeAll(isGone: (key: K) => boolean, isEnd: (key: K) => boolean): Promise<void> {
    for (;;) {
      const gone: K[] = [];
      for (const key of this.#table.getKeys({})) {
        if (isEnd(key) || gone.length === SHORT.records) break;
        if (isGone(key)) gone.push(key);
      }
      if (gone.length === 0) return;
      await this.#database.write(() => {
        for (const key of gone) this.remove(key);
      });
    }
  }

  /** Re-encrypts all records with the current key. Yields after each short, durable transaction. */
  async *reseal(): AsyncGenerator<void, void> {
    let from: K | undefined;
    do {
      // Read and write in one transaction, so that no other write comes in between.
      from = await this.#database.transaction(() => this.#resealSome(from));
      yield;
    } while (from !== undefined);
  }

  /** Re-encrypts one batch and returns the key to continue from. */
  #resealSome(start: K | undefined): K | undefined {
    const again: { readonly key: K; readonly plain: Buffer }[] = [];
    let records = 0;
    let bytes = 0;
    let next: K | undefined;
    for (const { key, value } of this.#table.getRange(start === undefined ? {} : { start })) {
      if (records === SHORT.records || bytes >= SHORT.bytes) {
        next = key;
        break;
      }
      records += 1;
      bytes += value.length;
      if (this.#cipher.isCurrent(value)) continue;
      again.push({ key, plain: this.#cipher.open(this.#place(key), value) });
    }
    for (const { key, plain } of again) this.put(key, plain);
    return next;
  }
}
