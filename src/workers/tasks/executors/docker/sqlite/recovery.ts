/**
 * SQLite keeps its log beside the database. For a kept file that is in the container's own layer, which the next
 * container does not get. So the node applies the log of each writer that has ended (DOC154).
 */
import { existsSync, readFileSync, statSync } from 'node:fs';
import { open, rename, rm, writeFile } from 'node:fs/promises';
import { dirname } from 'node:path';
import { call, callOptional, ignoring } from '../../../../../shared/host/docker/calls.ts';
import { enter } from '../../../../../shared/host/docker/pause-gate.ts';
import { whileLocked } from '../../../../../shared/host/file-lock.ts';
import { FatalError, TemporaryError } from '../../../../../shared/host/tasks/errors.ts';
import { whyOf } from '../../../../../shared/kit/why.ts';
import { hasPrivateLog, isInWalMode, isSqlite } from '../../../../../shared/model/data/sqlite.ts';
import { MIGRATION_LABEL } from '../../../../../shared/model/data/volume-guard.ts';
import { isRun } from '../../../../../shared/model/services/runs.ts';
import { CAUSE_WORDS } from '../../../../../shared/model/tasks/task-cause.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import {
  headerOf,
  lossMarkOf,
  pendingLogOf,
  usesWal,
  writersRecordOf,
} from '../../../../../shared/host/docker/written-files.ts';
import type { FileMount } from '../mounts.ts';
import type { Inspected } from '../named-container.ts';
import type { DockerParts } from '../parts.ts';
import { takeRestoredFiles } from '../restored-files.ts';
import { applyLog } from '../../../../../shared/host/sqlite-log.ts';
import { databaseUseOf, hasCommitted, readLog, TIME_SLACK_MS } from './container-logs.ts';

const LOG_BYTES_MAX = 2 ** 31;

type Parts = Pick<DockerParts, 'docker' | 'keptFiles' | 'log'>;

/** A container whose log has yet to be examined. */
type Writer = {
  readonly id: string;
  readonly taskId: string;
  readonly target: string;
  /** The file has changed while it had another writer too, so this one's log may not fit it. */
  readonly isStale?: true;
};

type User = Writer & { readonly hasWritten: boolean };

function writersOf(path: string): readonly Writer[] {
  if (!existsSync(writersRecordOf(path)) || !existsSync(path)) return [];
  const { writers, mtimeMs }: { writers: Writer[]; mtimeMs: number } = JSON.parse(
    readFileSync(writersRecordOf(path), 'utf8'),
  );
  const isStale = writers.length > 1 && mtimeMs !== statSync(path).mtimeMs;
  return isStale ? writers.map((writer) => ({ ...writer, isStale })) : writers;
}

async function replace(path: string, data: string | AsyncIterable<Buffer>): Promise<void> {
  const draft = `${path}.new`;
  try {
    await writeFile(draft, data, { mode: 0o600, flush: true });
    await rename(draft, path);
  } finally {
    await rm(draft, { force: true });
  }
  await using directory = await open(dirname(path));
  await directory.sync();
}

const record = (path: string, writers: readonly Writer[]): Promise<void> =>
  replace(writersRecordOf(path), JSON.stringify({ writers, mtimeMs: statSync(path).mtimeMs }));

async function addWriter(path: string, writer: Writer): Promise<void> {
  if (headerOf(path) === undefined) return;
  const writers = writersOf(path);
  if (writers.every(({ id }) => id !== writer.id)) await record(path, [...writers, writer]);
}

/**
 * Whether an ended container's own checkpoints explain the file's changes. Another writer would have had its log given
 * up, or would have written after this container.
 */
function wasOnlyWriter(path: string, { State }: Inspected, logMs: number): boolean {
  const lostMs = statSync(lossMarkOf(path), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const lastWriteMs = Math.min(logMs + 2 * TIME_SLACK_MS, Date.parse(State.FinishedAt));
  return lostMs < Date.parse(State.StartedAt) && statSync(path).mtimeMs <= lastWriteMs;
}

/** Excludes the node's other threads too. The lock is on the directory, which no container can open. */
function locking(paths: readonly string[], work: () => Promise<unknown>): Promise<unknown> {
  const [first, ...rest] = [...new Set(paths)].toSorted();
  return first === undefined ? work() : whileLocked(dirname(first), 'r', () => locking(rest, work));
}

export class SqliteRecovery {
  readonly #parts: Parts;
  readonly #taskId: string;

  constructor(parts: Parts, taskId: string) {
    this.#parts = parts;
    this.#taskId = taskId;
  }

  /** Starts the container once its files are restored, and its databases are whole. */
  async starting(
    task: Task,
    id: string,
    files: readonly FileMount[],
    start: () => Promise<unknown>,
  ): Promise<void> {
    await takeRestoredFiles(this.#parts.docker, task, files);
    const databases = files.filter(({ isShared, source }) => isShared && headerOf(source));
    const isJob =
      MIGRATION_LABEL in task.annotations.labels ||
      (task.jobIteration !== undefined && !isRun(task.serviceAnnotations));
    await locking(
      databases.map(({ source }) => source),
      async () => {
        for (const { source, target, isWritable } of databases) {
          await this.#recover(source, id);
          if (!isWritable) continue;
          if (isJob && hasPrivateLog(task, target)) await this.#requireClosed(source, id);
          await addWriter(source, { id, taskId: this.#taskId, target });
        }
        await start();
      },
    );
  }

  /** For a running container, which an older version may have started. */
  async adopt({ Id: id, Mounts }: Inspected): Promise<void> {
    for (const { Source: path, Destination: target, RW } of Mounts) {
      if (!RW || this.#parts.keptFiles?.has(path) !== true) continue;
      await locking([path], () => addWriter(path, { id, taskId: this.#taskId, target }));
    }
  }

  /** Call when the task has ended, and before its container is removed. `stop` is called only for a database's writer. */
  async finish(stop?: () => Promise<unknown>): Promise<void> {
    for (const path of this.#parts.keptFiles?.usedBy(this.#taskId) ?? []) {
      if (writersOf(path).every(({ taskId }) => taskId !== this.#taskId)) continue;
      await stop?.();
      await locking([path], () => this.#recover(path));
    }
  }

  /** For a step that must not fail the task. */
  readonly warn = (error: unknown): void =>
    this.#parts.log.warn(
      { taskId: this.#taskId, error: whyOf(error) },
      "an SQLite database may lack a task's last writes",
    );

  /** The tasks that mount the file report the mark (DOC155). */
  async #giveUp(path: string, why: string): Promise<void> {
    this.warn(why);
    await replace(lossMarkOf(path), '');
  }

  async #applyPending(path: string): Promise<void> {
    if (!existsSync(pendingLogOf(path))) return;
    const fits = await applyLog(pendingLogOf(path), path);
    if (!fits)
      await this.#giveUp(path, `cannot apply the log of ${path}: it does not fit the database`);
    await rm(pendingLogOf(path));
  }

  async #otherUsersOf(path: string, ownId: string): Promise<readonly User[]> {
    const users: User[] = [];
    for (const other of writersOf(path).filter(({ id }) => id !== ownId)) {
      const use = await databaseUseOf(this.#parts.docker, other, path);
      if (use !== 'none') users.push({ ...other, hasWritten: use === 'written' });
    }
    return users;
  }

  /**
   * A connection does not notice another container's rows, and would corrupt the database by writing from its cache.
   * Its container gets no stop signal, because many programs write when they close a database (DOC157).
   * @returns false if another container has written too
   */
  async #killReaders(path: string, ended: Writer): Promise<boolean> {
    const { docker, keptFiles } = this.#parts;
    const others = await this.#otherUsersOf(path, ended.id);
    if (others.some(({ hasWritten }) => hasWritten)) return false;
    if (others.length === 0 || (await databaseUseOf(docker, ended, path)) === 'none') return true;
    for (const { id, taskId } of others) {
      // A kill during a pause would fail the copy or backup.
      using _ = await enter(id);
      keptFiles?.markKilled(taskId, path);
      await ignoring(
        [404, 409],
        call(() => docker.getContainer(id).kill()),
      );
    }
    return (await this.#otherUsersOf(path, ended.id)).every(({ hasWritten }) => !hasWritten);
  }

  /** A migration runs beside the old tasks, which Compose would have stopped. Two logs would corrupt the database (DOC156). */
  async #requireClosed(path: string, startingId: string): Promise<void> {
    const [other] = usesWal(path) ? await this.#otherUsersOf(path, startingId) : [];
    if (other === undefined) return;
    throw new FatalError(
      `${CAUSE_WORDS.databaseOpen}${other.target} open in WAL mode, and a second writer of a single file can corrupt it. ` +
        'If the job is a migration, let that task\'s service depend on it with "condition: service_completed_successfully". ' +
        'Then stop that service with "skein service stop", and deploy again. To let both run at once in future, move the file into a volume as "skein problems" describes',
    );
  }

  /** @param startingId a container that starts again recovers from its own log */
  async #recover(path: string, startingId?: string): Promise<void> {
    try {
      await this.#applyPending(path);
      const ended = new Map<string, Inspected | undefined>();
      let isInUse = false;
      for (const { id } of writersOf(path).filter((each) => each.id !== startingId)) {
        const found = await callOptional(() => this.#parts.docker.getContainer(id).inspect());
        if (found?.State.Running === true) isInUse = true;
        else ended.set(id, found);
      }
      for (const [id, found] of ended) {
        // Read again, because each applied log makes the others stale.
        const writer = writersOf(path).find((each) => each.id === id);
        // A running writer can begin a journal at any time, while a write-ahead log shows whether it is in use.
        const isStale = isInUse && !usesWal(path);
        if (writer) await this.#applyLogOf(path, isStale ? { ...writer, isStale } : writer, found);
        await record(
          path,
          writersOf(path).filter((each) => each.id !== id),
        );
      }
    } catch (error) {
      if (error instanceof TemporaryError) throw error;
      // A log that is partly applied cannot be given up.
      const wayOut = existsSync(pendingLogOf(path))
        ? ''
        : `. To start without them, delete ${writersRecordOf(path)} on the node`;
      throw new FatalError(
        `cannot recover the last writes to an SQLite database: ${whyOf(error)}${wayOut}`,
        { cause: error },
      );
    }
  }

  /** Gives the log up unless it fits the file. */
  async #applyLogOf(path: string, writer: Writer, found: Inspected | undefined): Promise<void> {
    const { target, isStale } = writer;
    const header = headerOf(path);
    if (header === undefined || !isSqlite(header)) return;
    const isWal = isInWalMode(header);
    const log = target + (isWal ? '-wal' : '-journal');
    const removed = `cannot read ${log}: its container was removed`;
    // A journal holds no committed rows, and exists only during a transaction.
    const onRemoved = async () => (isWal ? this.#giveUp(path, removed) : this.warn(removed));
    if (found === undefined) return onRemoved();
    // An engine that cannot mount the file has got a copy.
    if (found.Mounts.every(({ Destination }) => Destination !== target)) return;
    // The engine locks a container while its archive is read, so asking in the middle of that could deadlock.
    const hasOtherWriter = isWal && !(await this.#killReaders(path, writer));
    const result = await readLog(
      this.#parts.docker,
      found,
      log,
      async ({ size, mtimeMs, content }) => {
        const hasChanged =
          statSync(path).mtimeMs > Date.parse(found.State.FinishedAt) + TIME_SLACK_MS;
        const isDoubtful = isStale === true && !(isWal && wasOnlyWriter(path, found, mtimeMs));
        if (hasOtherWriter || hasChanged || isDoubtful)
          await this.#giveUp(
            path,
            `cannot apply ${log} of container ${found.Id}: the database has another writer`,
          );
        else if (size > LOG_BYTES_MAX) throw new Error(`${log} is larger than 2 GiB`);
        else await replace(pendingLogOf(path), content);
      },
    );
    if (result === 'removed') await onRemoved();
    const conflict = `container ${found.Id} has changed ${target} beside another writer`;
    if (existsSync(pendingLogOf(path))) {
      await this.#applyPending(path);
      // A container may have opened the database in the meantime.
      if (isWal && !(await this.#killReaders(path, writer))) await this.#giveUp(path, conflict);
    } else if (result === 'none' && hasOtherWriter) {
      if (await hasCommitted(this.#parts.docker, found, target)) await this.#giveUp(path, conflict);
    }
  }
}
