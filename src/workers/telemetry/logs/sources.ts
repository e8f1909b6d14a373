/** Where a task's output is read: the Docker Engine's log of its container, or the journal of its process. */
import { accessSync, constants, existsSync, type FSWatcher, statSync, watch } from 'node:fs';
import { basename, dirname } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type Docker from 'dockerode';
import type { JsonLog, RunningContainer } from '../../../shared/lanes/telemetry.ts';
import { callOptional, EngineError } from '../../../shared/host/docker/calls.ts';
import { containerLogs, jsonLogOf } from '../../../shared/host/docker/logs.ts';
import { journalPaths, LineReader } from '../../../shared/host/tasks/process-journal.ts';
import { JsonTail } from './json-tail.ts';
import type { Reading } from './reading.ts';

export type Outcome =
  /** The task has ended, and its log was read to the end. */
  | { readonly is: 'complete'; readonly endedMs?: number }
  /** The task has not started, or is gone. */
  | { readonly is: 'absent' }
  /** There may be more. */
  | { readonly is: 'interrupted' }
  /** The log driver cannot be read. */
  | { readonly is: 'unreadable' };

/** Reads once, for as long as the task runs. It may deliver records from before `sinceMs`. */
export type Source = (reading: Reading) => Promise<Outcome>;

const NOT_IMPLEMENTED = 501;

/** `endedMs` is undefined while the container may run. */
type LogTarget = Omit<RunningContainer, 'pid'> & { readonly endedMs?: number };

/** Undefined if the container has not started, or is gone. */
async function logTarget(
  docker: Docker,
  container: string,
  abortSignal: AbortSignal,
): Promise<LogTarget | undefined> {
  const found = await callOptional(() => docker.getContainer(container).inspect({ abortSignal }));
  if (found === undefined || !(Date.parse(found.State.StartedAt) > 0)) return undefined;
  const { Id: id, Config, State } = found;
  return {
    id,
    hasTty: Config.Tty,
    ...jsonLogOf(found),
    ...(!State.Running && { endedMs: Date.parse(State.FinishedAt) }),
  };
}

/** Undefined if this process cannot read or watch the files, as without root. The engine then reads them. */
function watchFiles({ path }: JsonLog, wake: () => void): FSWatcher | undefined {
  try {
    accessSync(path, constants.R_OK);
    const name = basename(path);
    return watch(dirname(path), (_, changed) => changed === name && wake()).on('error', wake);
  } catch {
    return undefined;
  }
}

async function readFiles(
  log: JsonLog,
  { hasTty, endedMs }: LogTarget,
  reading: Reading,
): Promise<Outcome | undefined> {
  const watcher = watchFiles(log, reading.wake);
  if (watcher === undefined) return undefined;
  using files = new JsonTail(log, hasTty, reading);
  try {
    while (!reading.signal.aborted) {
      const woken = reading.woken();
      await files.read();
      if (reading.signal.aborted) break;
      if (endedMs !== undefined) {
        files.finish();
        return { is: 'complete', endedMs };
      }
      // The next read asks the engine whether the container has stopped.
      if (reading.hasEnded()) break;
      await woken;
    }
    return { is: 'interrupted' };
  } finally {
    watcher.close();
  }
}

/** @param running replaces the inspection before the first read */
export function containerSource(
  docker: Docker,
  container: string,
  running?: RunningContainer,
): Source {
  let first: LogTarget | undefined = running;
  return async (reading) => {
    const { sinceMs, tail, take, signal } = reading;
    const target = first ?? (await logTarget(docker, container, signal));
    first = undefined;
    if (target === undefined) return { is: 'absent' };
    const { endedMs, jsonLog } = target;
    const outcome =
      jsonLog && tail === 'all' ? await readFiles(jsonLog, target, reading) : undefined;
    if (outcome !== undefined) return outcome;
    const follow = endedMs === undefined;
    const options = { follow, tail, sinceMs, stdout: true, stderr: true } as const;
    try {
      for await (const record of containerLogs(docker, target, options, signal)) {
        // The engine's last message, "Error grabbing logs: CAUSE", has no time.
        const text = Number.isNaN(record.timestamp.seconds)
          ? Buffer.from(record.data).toString()
          : '';
        if (!text.startsWith('grabbing logs')) take(record);
        else if (follow) throw new Error(`Docker Engine failed ${text.trim()}`);
        else reading.gap('damaged');
      }
    } catch (error) {
      if (!(error instanceof EngineError)) throw error;
      if (error.statusCode === NOT_IMPLEMENTED) return { is: 'unreadable' };
      // The container is being removed.
      if (error.statusCode === 404 || error.statusCode === 409) return { is: 'absent' };
      throw error;
    }
    // The engine can end a followed log before its last lines, so it is read once more.
    return follow ? { is: 'interrupted' } : { is: 'complete', endedMs };
  };
}

/** Other tasks get a turn after this many records. */
const RECORDS_PER_TURN = 2000;

const inodeOf = (path: string): number | undefined =>
  statSync(path, { throwIfNoEntry: false })?.ino;

export function processSource(directory: string): Source {
  return async (reading) => {
    if (!existsSync(directory)) return { is: 'absent' };
    const watcher = watch(directory, reading.wake).on('error', reading.wake);
    const journal = new JournalTail(directory);
    try {
      while (!reading.signal.aborted) {
        const woken = reading.woken();
        const hasEnded = reading.hasEnded();
        await journal.read(reading);
        if (hasEnded) return { is: 'complete' };
        await woken;
      }
      return { is: 'interrupted' };
    } finally {
      watcher.close();
      journal.close();
    }
  };
}

/** Reads a journal that another thread writes and rotates. */
class JournalTail {
  readonly #paths: ReturnType<typeof journalPaths>;
  #reader: LineReader | undefined;

  constructor(directory: string) {
    this.#paths = journalPaths(directory);
  }

  /** Reads all that was written before the call. */
  async read({ take, gap, signal }: Reading): Promise<void> {
    let count = 0;
    do {
      for (const record of this.#reader?.records() ?? []) {
        if (signal.aborted) return;
        take(record);
        if (++count % RECORDS_PER_TURN === 0) await nextTurn();
      }
      // A file can have grown between the end of the loop above and its rotation.
      const next = this.#next();
      if (next === undefined) return;
      for (const record of this.#reader?.records() ?? []) take(record);
      if (this.#reader !== undefined && this.#reader.inode !== inodeOf(this.#paths.older))
        gap('rotated');
      this.close();
      this.#reader = next;
    } while (!signal.aborted);
  }

  close(): void {
    this.#reader?.close();
  }

  /** The file after the current one, if there is one. */
  #next(): LineReader | undefined {
    const { newer, older } = this.#paths;
    const current = this.#reader?.inode;
    for (;;) {
      const [olderInode, newerInode] = [inodeOf(older), inodeOf(newer)];
      if (olderInode !== inodeOf(older)) continue;
      if (current !== undefined && current === newerInode) return undefined;
      const wantsOlder = olderInode !== undefined && olderInode !== current;
      const inode = wantsOlder ? olderInode : newerInode;
      if (inode === undefined) return undefined;
      const reader = new LineReader(wantsOlder ? older : newer);
      if (reader.inode === inode) return reader;
      reader.close();
    }
  }
}
