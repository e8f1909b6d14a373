/** Reads the lines of one log query: live, or in pages around a time. */
import type { LiveFrame, LogsPage, LogsQuery } from '../../shared/console/protocol.ts';
import type { LogRow } from '../../shared/console/views.ts';
import { messageOf } from '../lib/format.ts';
import { LogWindow } from '../lib/log-window.ts';
import { call } from './client.ts';
import { follow } from './live.ts';
import { Store } from './store.ts';

export const PAGE_LINES = 500;
const CONTEXT_LINES = 100;
const NOTES_MAX = 5;
const PAINT_MS = 150;

type State = {
  loaded: boolean;
  /** The query failed. */
  error: string | undefined;
  paging: boolean;
  notes: readonly string[];
};

export class LogFeed extends Store<State> {
  readonly window: LogWindow;
  readonly #query: LogsQuery;
  readonly #at: number | undefined;
  readonly #closing = new AbortController();
  /** Collects the past lines until the stream has caught up. */
  #past: LogRow[] | undefined;
  #paint: ReturnType<typeof setTimeout> | undefined;

  constructor(query: LogsQuery, at: number | undefined) {
    super({ loaded: false, error: undefined, paging: false, notes: [] });
    this.#query = query;
    this.#at = at;
    this.window = new LogWindow(at === undefined);
  }

  get isLive(): boolean {
    return this.#at === undefined && this.#query.previous !== true;
  }

  /** Returns the function that stops it. */
  start(): () => void {
    if (this.#at !== undefined) void this.#around(this.#at);
    const stop = follow(
      this.#at === undefined
        ? { view: 'logs', ...this.#query, tail: PAGE_LINES, follow: this.isLive }
        : { view: 'none' },
      {
        onConnect: () => (this.#past = []),
        onFrame: (frame) => this.#onFrame(frame),
        onRefused: (error) => this.update({ error }),
      },
    );
    return () => {
      stop();
      this.#closing.abort();
      clearTimeout(this.#paint);
    };
  }

  #onFrame(frame: LiveFrame<unknown>): void {
    if (frame.type === 'note') this.#note(frame.text);
    else if (frame.type === 'caught-up' && this.#past !== undefined) {
      this.window.connected(this.#past, this.#past.length >= PAGE_LINES);
      this.#past = undefined;
      this.update({ loaded: true });
    } else if (frame.type === 'lines' && this.#past !== undefined) {
      this.#past = [...this.#past, ...frame.lines].slice(-2 * PAGE_LINES);
    } else if (frame.type === 'lines') {
      this.window.arrived(frame.lines);
      this.#paint ??= setTimeout(() => {
        this.#paint = undefined;
        this.update({});
      }, PAINT_MS);
    }
  }

  #note(...texts: readonly string[]): void {
    this.update({ notes: [...new Set([...this.state.notes, ...texts])].slice(-NOTES_MAX) });
  }

  async #read(range: LogsPage): Promise<readonly LogRow[]> {
    const { lines, notes } = await call('logs', { ...this.#query, ...range }, this.#closing.signal);
    if (notes.length > 0) this.#note(...notes);
    return lines;
  }

  async #around(at: number): Promise<void> {
    try {
      const [before, after] = await Promise.all([
        // Both bounds are inclusive, and times have microseconds.
        this.#read({ until: at - 0.001, tail: CONTEXT_LINES }),
        this.#read({ since: at, head: PAGE_LINES }),
      ]);
      this.window.append(after, after.length >= PAGE_LINES);
      this.window.prepend(before, before.length >= CONTEXT_LINES);
      this.update({ loaded: true });
    } catch (error) {
      this.update({ error: messageOf(error) });
    }
  }

  /** Loads the page before or after the shown lines. */
  async page(direction: 'earlier' | 'later'): Promise<void> {
    const { window } = this;
    const edge = window.shown.at(direction === 'earlier' ? 0 : -1)?.row.id;
    if (edge === undefined || this.state.paging) return;
    window.following = false;
    this.update({ paging: true });
    try {
      const lines = await this.#read(
        direction === 'earlier'
          ? { before: edge, tail: PAGE_LINES }
          : { after: edge, head: PAGE_LINES },
      );
      // The reader has returned to the newest lines meanwhile.
      if (window.following) return;
      window[direction === 'earlier' ? 'prepend' : 'append'](lines, lines.length >= PAGE_LINES);
    } catch (error) {
      this.#note(`cannot load ${direction} lines: ${messageOf(error)}`);
    } finally {
      this.update({ paging: false });
    }
  }

  setFollowing(following: boolean): void {
    if (following === this.window.following) return;
    if (following) this.window.resume();
    else this.window.following = false;
    this.update({});
  }
}
