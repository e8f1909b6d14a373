/**
 * HTTP/2's flow-control windows, for every connection that may cross a network (FLOW1 to FLOW3).
 *
 * A stream moves at most one window in each round trip, and holds one window of memory when its reader stalls. So
 * streams get a wide window while they are few, and a narrow one when they are many, which fill the link together.
 * A connection's window costs no memory: Node.js reopens it as data arrives, so a stalled stream blocks no other.
 */
import type { Http2Session, Http2Stream } from 'node:http2';

export const WINDOW_BYTES = {
  /** As large as SSH's own. A command's data passes several processes, which lengthen its round trip. */
  command: 2 << 20,
  /** Fills 100 Mbit/s at 50 ms, although a window is reopened only when half of it is used. */
  wide: 1 << 20,
  narrow: 256 << 10,
  /** HTTP/2's default. */
  initial: 65_535,
  connection: 16 << 20,
} as const;

/** For `limitUnsent`. On a slow link, a probe or a small call would wait behind a whole window in the kernel. */
export const UNSENT_BYTES = 128 << 10;

/** The part of a memory budget that wide windows may fill. */
const BUDGET_SHARE = 1 / 4;

export function widenConnection(session: Http2Session): void {
  if (session.connecting) session.once('connect', () => widenConnection(session));
  // Node.js also emits `connect` for a session that was destroyed while connecting.
  else if (!session.destroyed) session.setLocalWindowSize(WINDOW_BYTES.connection);
}

/** The session was created with `narrow`. */
type WindowSizes = { readonly narrow: number; readonly wide: number };

/** The window of all streams of one session, including the open ones. */
export class StreamWindow {
  readonly #session: Http2Session;
  readonly #sizes: WindowSizes;
  #isWide = false;
  #isSending = false;

  constructor(session: Http2Session, sizes: WindowSizes = WINDOW_BYTES) {
    this.#session = session;
    this.#sizes = sizes;
  }

  setWide(isWide: boolean): void {
    if (isWide === this.#isWide) return;
    this.#isWide = isWide;
    // Node.js destroys a session that has many unacknowledged settings.
    if (!this.#isSending) this.#send();
  }

  #send(): void {
    if (this.#session.destroyed) return;
    const isWide = this.#isWide;
    const initialWindowSize = isWide ? this.#sizes.wide : this.#sizes.narrow;
    this.#isSending = true;
    this.#session.settings({ initialWindowSize }, () => {
      this.#isSending = false;
      if (isWide !== this.#isWide) this.#send();
    });
  }
}

/** Limits how many streams of one or more sessions have a wide window. */
export class WideStreams {
  readonly #max: number;
  #count = 0;

  constructor(max: number) {
    this.#max = max;
  }

  static within(budgetBytes: number): WideStreams {
    return new WideStreams((budgetBytes * BUDGET_SHARE) / WINDOW_BYTES.wide);
  }

  /** Counts a stream that may receive much data, until it closes. */
  add(stream: Http2Stream, window: StreamWindow): void {
    const adjust = (change: number): void => {
      this.#count += change;
      // In between, a window stays as it is, so that it does not change with every stream.
      if (this.#count > this.#max) window.setWide(false);
      else if (this.#count <= this.#max / 2) window.setWide(true);
    };
    adjust(1);
    stream.once('close', () => adjust(-1));
  }
}
