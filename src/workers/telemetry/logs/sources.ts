/** Where a task's output is read: the Docker Engine's log of its container, or the journal of its process. */
import { existsSync, statSync, watch } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type Docker from 'dockerode';
import type { RunningContainer } from '../../../shared/lanes/telemetry.ts';
import { callOptional, EngineError } from '../../../shared/host/docker/calls.ts';
import { containerLogs } from '../../../shared/host/docker/logs.ts';
import type { LogRecord } from '../../../shared/host/tasks/output.ts';
import { journalPaths, LineReader } from '../../../shared/host/tasks/process-journal.ts';

export type Reading = {
  readonly sinceMs: number;
  /** How many lines from the end suffice. A source may deliver more. */
  readonly tail: number | 'all';
  /** Whether the task is known to have ended. */
  readonly hasEnded: () => boolean;
  /** Resolves at the next `wake`, which also comes when the task changes or the signal aborts. */
  readonly woken: () => Promise<void>;
  readonly wake: () => void;
  readonly take: (record: LogRecord) => void;
  readonly signal: AbortSignal;
};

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
type LogTarget = { readonly id: string; readonly hasTty: boolean; readonly endedMs?: number };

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
    ...(!State.Running && { endedMs: Date.parse(State.FinishedAt) }),
  };
}

/** @param running replaces the inspection before the first read */
export function containerSource(
  docker: Docker,
  container: string,
  running?: RunningContainer,
): Source {
  let first: LogTarget | undefined = running;
  return async ({ sinceMs, tail, take, signal }) => {
    const target = first ?? (await logTarget(docker, container, signal));
    first = undefined;
    if (target === undefined) return { is: 'absent' };
    const { endedMs } = target;
    const follow = endedMs === undefined;
    const options = { follow, tail, sinceMs, stdout: true, stderr: true } as const;
    try {
      for await (const record of containerLogs(docker, target, options, signal)) take(record);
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
  async read({ take, signal }: Reading): Promise<void> {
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
