/** Copies the store's commits into the event buffer, but only while someone reads it or may come back to it. */
import { WakeFlag } from '../../base/kit/wake-flag.ts';
import type { Cancel, Turns } from '../../base/kit/turns.ts';
import { loggedOnly } from '../../cluster/store/awaited-nodes.ts';
import type { Commit, Store } from '../../cluster/store/transaction.ts';
import { EventBuffer } from './event-buffer.ts';
import { eventOf } from './event.ts';

export type WatchedStore = Pick<Store, 'watch' | 'appliedIndex'> & {
  /** Index of the last snapshot that replaced the state. The changes that led to it are unknown. */
  readonly restoredIndex: number;
};

export const BUFFER_BYTES = 16 * 1024 * 1024;
/** How long recording continues after a reader has disconnected, so that it can resume. */
export const RESUME_WINDOW_MS = 60_000;

export type ReaderOptions = { readonly wantsOldObjects: boolean; readonly mayResume: boolean };

export type Reader = Disposable & {
  readonly buffer: EventBuffer;
  /** Set after every commit; fails when the recorder is closed. */
  readonly changed: WakeFlag;
};

export class Recorder {
  readonly #store: WatchedStore;
  readonly #turns: Pick<Turns, 'after'>;
  readonly #bufferBytes: number;
  readonly #readers = new Map<WakeFlag, ReaderOptions>();
  #recording: { readonly buffer: EventBuffer; readonly stop: () => void } | undefined;
  #resumeWindow: Cancel | undefined;
  #closed: Error | undefined;

  constructor(store: WatchedStore, turns: Pick<Turns, 'after'>, bufferBytes = BUFFER_BYTES) {
    this.#store = store;
    this.#turns = turns;
    this.#bufferBytes = bufferBytes;
  }

  get readerCount(): number {
    return this.#readers.size;
  }

  /** @throws the error that `close` was given */
  attach(options: ReaderOptions): Reader {
    if (this.#closed !== undefined) throw this.#closed;
    const changed = new WakeFlag();
    this.#readers.set(changed, options);
    const { buffer } = (this.#recording ??= this.#record());
    buffer.dropThrough(this.#store.restoredIndex);
    return { buffer, changed, [Symbol.dispose]: () => this.#detach(changed, options) };
  }

  /** Fails every reader, now and later. */
  close(reason: Error): void {
    this.#closed = reason;
    for (const changed of this.#readers.keys()) changed.fail(reason);
    this.#readers.clear();
    this.#resumeWindow?.();
    this.#endResumeWindow();
  }

  #record(): { buffer: EventBuffer; stop: () => void } {
    const buffer = new EventBuffer(this.#store.appliedIndex, this.#bufferBytes);
    const stop = this.#store.watch(loggedOnly((commit) => this.#onCommit(buffer, commit)));
    return { buffer, stop };
  }

  #onCommit(buffer: EventBuffer, { index, changes }: Commit): void {
    buffer.dropThrough(this.#store.restoredIndex);
    if (index > buffer.completeAfter) {
      const withOld = this.#readers.values().some(({ wantsOldObjects }) => wantsOldObjects);
      const events = changes.flatMap((change) => eventOf(change, withOld) ?? []);
      if (events.length > 0) buffer.add({ version: index, events });
    }
    for (const changed of this.#readers.keys()) changed.set();
  }

  #detach(changed: WakeFlag, { mayResume }: ReaderOptions): void {
    if (!this.#readers.delete(changed)) return;
    if (mayResume) {
      this.#resumeWindow?.();
      this.#resumeWindow = this.#turns.after(RESUME_WINDOW_MS, () => this.#endResumeWindow());
    }
    this.#stopIfUnused();
  }

  #endResumeWindow(): void {
    this.#resumeWindow = undefined;
    this.#stopIfUnused();
  }

  #stopIfUnused(): void {
    if (this.#readers.size > 0 || this.#resumeWindow !== undefined) return;
    this.#recording?.stop();
    this.#recording = undefined;
  }
}
