/** The looks of one controller: which keys are marked, which are being looked at, which wait for a time. */
import type { Agenda, Appointment } from '../../shared/kit/agenda.ts';
import type { Log } from '../log.ts';
import type { Change } from '../store/transaction.ts';
import type { Controller, Look, Write } from './controller.ts';

/** Looks of one controller side by side, those that wait for a promise too. */
const OPEN_MAX = 16;

/** Keys in one look. */
const TOGETHER_MAX = 500;

/** The pause before a look that failed is taken again: twice as long each time. */
const RETRY_MS = { first: 100, max: 10_000 } as const;

/** What all controllers share. */
export type Desk = {
  readonly agenda: Agenda;
  readonly log: Log;
  readonly nowMs: () => number;
  /** There is something to do: `step` is called in a turn soon. */
  readonly wake: () => void;
  /** Runs the write at once; resolves when it is committed. */
  readonly write: (write: Write) => Promise<void>;
};

type OpenLook = {
  readonly keys: readonly string[];
  readonly look: Look;
  uncommitted: number;
  isRunning: boolean;
  isOver: boolean;
  hasFailed: boolean;
};

export class Looks {
  readonly #controller: Controller;
  readonly #desk: Desk;
  readonly #marked = new Set<string>();
  readonly #open = new Set<OpenLook>();
  /** Keys of open looks. */
  readonly #openKeys = new Set<string>();
  /** Open ones that can go on. */
  readonly #ready: OpenLook[] = [];
  readonly #again = new Map<string, Appointment>();
  /** How often in a row a key's looks have failed. */
  readonly #failures = new Map<string, number>();
  #isStopped = false;

  constructor(controller: Controller, desk: Desk) {
    this.#controller = controller;
    this.#desk = desk;
  }

  /** Starts the controller's thread, if it has one. */
  async open(): Promise<AsyncDisposable | undefined> {
    return await this.#controller.open?.(this.#mark);
  }

  hear(changes: readonly Change[]): void {
    this.#controller.hear(changes, this.#mark);
  }

  readonly #mark = (key: string, atMs?: number): void => {
    if (this.#isStopped) return;
    if (atMs !== undefined) {
      this.#lookAt(key, atMs);
      return;
    }
    this.#marked.add(key);
    this.#desk.wake();
  };

  /** Goes on with one look until it gives way or time is over. @returns whether there was one */
  step(hasTime: () => boolean): boolean {
    this.#begin();
    const open = this.#ready.shift();
    if (open === undefined) return false;
    while (this.#advance(open)) {
      if (hasTime()) continue;
      this.#ready.push(open);
      break;
    }
    return true;
  }

  /** Nothing is looked at any more. */
  stop(): void {
    this.#isStopped = true;
    this.#marked.clear();
    this.#ready.length = 0;
    for (const open of this.#open) this.#close(open);
  }

  /** Opens the look that has been marked longest, unless there are enough. */
  #begin(): void {
    if (this.#marked.size === 0 || this.#open.size >= OPEN_MAX) return;
    const keys = this.#take();
    const [first, ...more] = keys;
    if (first === undefined) return;
    const look = this.#controller.look(first, this.#mark, more);
    const open = { keys, look, uncommitted: 0, isRunning: false, isOver: false, hasFailed: false };
    this.#open.add(open);
    this.#ready.push(open);
  }

  /** Takes the key that has been marked longest, and what follows it and goes together with it. */
  #take(): readonly string[] {
    const keys: string[] = [];
    for (const key of this.#marked) {
      if (this.#openKeys.has(key)) continue;
      if (keys[0] !== undefined && !this.#goTogether(keys[0], key)) break;
      keys.push(key);
      this.#marked.delete(key);
      this.#openKeys.add(key);
      const again = this.#again.get(key);
      if (again !== undefined) this.#desk.agenda.cancel(again);
      this.#again.delete(key);
      if (keys.length === TOGETHER_MAX) break;
    }
    return keys;
  }

  /** What has failed is looked at alone, so that it holds up nobody. */
  #goTogether(key: string, other: string): boolean {
    if (this.#failures.has(key) || this.#failures.has(other)) return false;
    return this.#controller.goTogether?.(key, other) === true;
  }

  /** Runs a look up to its next yield. @returns whether it can go on at once */
  #advance(open: OpenLook): boolean {
    if (open.isOver) return false;
    try {
      const { done, value } = next(open);
      if (done === true) this.#finish(open, value);
      else if (value === undefined) this.#ready.push(open);
      else if (typeof value === 'function') return this.#write(open, value);
      else void this.#await(open, value);
    } catch (error) {
      this.#fail(open, error);
    }
    return false;
  }

  /** @returns whether the write stands on the head */
  #write(open: OpenLook, write: Write): boolean {
    let isWritten = false;
    open.uncommitted += 1;
    const written = this.#desk.write((tx) => {
      write(tx);
      isWritten = true;
    });
    void this.#followWrite(open, written);
    return isWritten;
  }

  async #followWrite(open: OpenLook, written: Promise<void>): Promise<void> {
    try {
      await written;
      open.uncommitted -= 1;
      this.#succeed(open);
    } catch (error) {
      this.#fail(open, error);
    }
  }

  async #await(open: OpenLook, promise: Promise<unknown>): Promise<void> {
    try {
      await promise;
    } catch (error) {
      this.#fail(open, error);
    }
    if (open.isOver) return;
    this.#ready.push(open);
    this.#desk.wake();
  }

  #finish(open: OpenLook, againMs: number | undefined): void {
    this.#close(open);
    if (againMs !== undefined) for (const key of open.keys) this.#lookAt(key, againMs);
    this.#succeed(open);
  }

  /** A look whose writes are all committed has nothing left that may fail. */
  #succeed(open: OpenLook): void {
    if (!open.isOver || open.hasFailed || open.uncommitted > 0 || this.#failures.size === 0) return;
    for (const key of open.keys) this.#failures.delete(key);
  }

  /** What threw or was not written is looked at again after a pause. Only the first failure of a look counts. */
  #fail(open: OpenLook, error: unknown): void {
    if (open.hasFailed || this.#isStopped) return;
    open.hasFailed = true;
    this.#close(open);
    const { log, nowMs } = this.#desk;
    const { keys } = open;
    const failures = Math.max(...keys.map((key) => this.#failures.get(key) ?? 0));
    const pauseMs = Math.min(RETRY_MS.max, RETRY_MS.first * 2 ** failures);
    const about = { error, controller: this.#controller.name, keys, pauseMs };
    log.warn(about, 'what the leader looked at failed and is tried again');
    for (const key of keys) {
      this.#failures.set(key, failures + 1);
      this.#lookAt(key, nowMs() + pauseMs);
    }
  }

  #close(open: OpenLook): void {
    if (open.isOver) return;
    open.isOver = true;
    this.#open.delete(open);
    for (const key of open.keys) this.#openKeys.delete(key);
    if (!open.isRunning) open.look.return(undefined);
    // A mark that came meanwhile had to wait for this.
    if (this.#marked.size > 0) this.#desk.wake();
  }

  /** The earlier of two times holds: whoever looks then says when to look next. */
  #lookAt(key: string, atMs: number): void {
    const before = this.#again.get(key);
    if (before !== undefined && before.dueMs <= atMs) return;
    if (before !== undefined) this.#desk.agenda.cancel(before);
    const mark = (): void => {
      this.#again.delete(key);
      this.#mark(key);
    };
    this.#again.set(key, this.#desk.agenda.at(atMs, mark));
  }
}

/** Runs a look up to its next yield. What it does there may end the term, and then it ends itself. */
function next(open: OpenLook): ReturnType<Look['next']> {
  open.isRunning = true;
  try {
    return open.look.next();
  } finally {
    open.isRunning = false;
    if (open.isOver) open.look.return(undefined);
  }
}
