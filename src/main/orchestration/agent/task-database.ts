/**
 * Stores this node's tasks in LMDB, so that a restarted worker resumes them (AGT3). Statuses are
 * stored separately, because they change often and the local status outranks the manager's copy.
 * Secrets and configs are not stored here.
 *
 * Everything is encrypted: a spec contains environment variables, and a status may contain the
 * process's output.
 */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { Task } from '../../../shared/wire/gen/objects.ts';
import { TaskStatus } from '../../../shared/wire/gen/types.ts';
import { Writer } from '../../../shared/wire/runtime.ts';
import { diskError } from '../../base/kit/disk-error.ts';
import { checkLmdbFile, LmdbFileError } from '../../base/kit/lmdb-file.ts';
import type { Log } from '../../log.ts';
import { Cipher, DecryptError } from '../../cluster/raft/log/cipher.ts';
import {
  EncryptedDatabase,
  type EncryptedTable,
} from '../../cluster/raft/log/encrypted-database.ts';
import { type PlainTasks, takeOverPlainTasks } from './plain-tasks.ts';
import type { StatusUpdate } from './tasks.ts';

/** Tag of `Task.status`. A later field replaces an earlier one, so appending it is enough. */
const STATUS_TAG = (9 << 3) | 2;

const FILE = 'sealed-tasks.mdb';

const writer = new Writer(4096);

/** The task's bytes with another status. */
export function withStatus(task: Uint8Array, status: Uint8Array): Uint8Array {
  writer.bytes(status);
  writer.varint(STATUS_TAG);
  writer.raw(task);
  return writer.finish();
}

/** The agent's storage interface. Simulated workers implement it in memory. */
export type TaskStorage = Pick<
  TaskDatabase,
  'has' | 'ids' | 'get' | 'status' | 'all' | 'assign' | 'setStatuses' | 'remove'
>;

/**
 * Once closing starts, it appears empty and ignores writes, because LMDB must not be used then. The
 * next start recovers any missed statuses from the runtime.
 */
export class TaskDatabase implements AsyncDisposable {
  readonly #path: string;
  readonly #database: EncryptedDatabase;
  readonly #tasks: EncryptedTable<string>;
  readonly #statuses: EncryptedTable<string>;
  #closing = false;

  /** Opens the database in `directory`, which must exist. */
  constructor(directory: string, key: Uint8Array) {
    this.#path = join(directory, FILE);
    this.#database = new EncryptedDatabase(this.#path, new Cipher(key));
    this.#tasks = this.#database.table('tasks', (id) => `task/${id}`);
    this.#statuses = this.#database.table('statuses', (id) => `status/${id}`);
  }

  /**
   * Like the constructor, but recreates a database that is corrupt or has another key; the manager
   * then resends the tasks. Also migrates an unencrypted database.
   */
  static async open(directory: string, key: Uint8Array, log: Log): Promise<TaskDatabase> {
    const database = await TaskDatabase.#openWhole(directory, key, log);
    await takeOverPlainTasks(directory, log, (plain) => database.#adopt(plain));
    return database;
  }

  static async #openWhole(directory: string, key: Uint8Array, log: Log): Promise<TaskDatabase> {
    const path = join(directory, FILE);
    try {
      if (existsSync(path)) checkLmdbFile(path);
      const database = new TaskDatabase(directory, key);
      const problem = database.#problem();
      if (problem === undefined) return database;
      await database[Symbol.asyncDispose]();
      throw problem;
    } catch (error) {
      if (!(error instanceof LmdbFileError || error instanceof DecryptError)) throw error;
      log.warn(
        { error },
        `task database ${path} is corrupt; recreated it, tasks will be fetched from the manager`,
      );
      for (const file of [path, `${path}-lock`]) rmSync(file, { force: true });
      return new TaskDatabase(directory, key);
    }
  }

  /** The error of the first unreadable record, if any. */
  #problem(): DecryptError | undefined {
    try {
      for (const table of [this.#tasks, this.#statuses]) {
        for (const id of table.keys()) table.get(id);
      }
      return undefined;
    } catch (error) {
      if (error instanceof DecryptError) return error;
      throw error;
    }
  }

  /** Replaces the content, which is stale: an older version wrote the plain database since. */
  async #adopt({ tasks, statuses }: PlainTasks): Promise<void> {
    await this.remove(this.ids());
    await this.#write(() => {
      for (const [id, task] of tasks) this.#tasks.put(id, task);
      for (const [id, status] of statuses) this.#statuses.put(id, status);
    });
  }

  has(id: string): boolean {
    return !this.#closing && this.#tasks.has(id);
  }

  ids(): string[] {
    return this.#closing ? [] : [...this.#tasks.keys()];
  }

  /** The stored task with its stored status; undefined when there is none. */
  get(id: string): Uint8Array | undefined {
    if (this.#closing) return undefined;
    const task = this.#tasks.get(id);
    const status = this.#statuses.get(id);
    if (task === undefined || status === undefined) return task;
    return withStatus(task, status);
  }

  status(id: string): TaskStatus | undefined {
    const status = this.#closing ? undefined : this.#statuses.get(id);
    return status === undefined ? undefined : TaskStatus.decode(status);
  }

  /** Stores assigned tasks, and the statuses of new ones. Resolves when they are on disk. */
  async assign(tasks: readonly Task[]): Promise<void> {
    if (this.#closing) return;
    await this.#write(() => {
      for (const task of tasks) {
        this.#tasks.put(task.id, Task.encode(task));
        if (!this.#statuses.has(task.id)) this.#putStatus(task.id, task.status);
      }
    });
  }

  #putStatus(id: string, status: TaskStatus): void {
    this.#statuses.put(id, TaskStatus.encode(status));
  }

  /** One transaction. @throws DiskError when it could not be committed */
  async #write(puts: () => void): Promise<void> {
    try {
      await this.#database.write(puts);
    } catch (error) {
      throw diskError(this.#path, error);
    }
  }

  /** Every stored task with its stored status. */
  *all(): Iterable<{ readonly id: string; readonly bytes: Uint8Array }> {
    for (const id of this.ids()) {
      const bytes = this.get(id);
      if (bytes !== undefined) yield { id, bytes };
    }
  }

  /** Stores statuses of known tasks. */
  async setStatuses(updates: readonly StatusUpdate[]): Promise<void> {
    const known = updates.filter(({ taskId }) => this.has(taskId));
    if (known.length === 0) return;
    await this.#write(() => {
      for (const { taskId, status } of known) this.#putStatus(taskId, status);
    });
  }

  async remove(ids: readonly string[]): Promise<void> {
    if (this.#closing || ids.length === 0) return;
    await this.#write(() => {
      for (const id of ids) {
        this.#tasks.remove(id);
        this.#statuses.remove(id);
      }
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing = true;
    await this.#database[Symbol.asyncDispose]();
  }
}
