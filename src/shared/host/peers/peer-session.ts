/**
 * A connection to another node. A host that loses power does not close its connections, so when nothing
 * arrives, this one closes the streams that another task could serve (PEER7). Any byte counts: on a saturated link, the
 * reply to a ping waits behind the data (PEER5).
 */
import type { ClientHttp2Session, ClientHttp2Stream, OutgoingHttpHeaders } from 'node:http2';
import type { Socket } from 'node:net';
import { StreamWindow, type WideStreams } from '../flow-control.ts';
import { destroyAfterReset } from '../socket-options.ts';
import { whenConnected } from './http/streams.ts';
import { PEER } from './peer-limits.ts';

export class PeerSession {
  readonly http: ClientHttp2Session;
  /** Resolves with '' once the other node has responded, and otherwise with the error message. */
  readonly connected: Promise<string>;
  readonly #socket: Socket;
  readonly #window: StreamWindow;
  readonly #wideStreams: WideStreams | undefined;
  readonly #waiting = new Set<(isThere: boolean) => void>();
  readonly #kept = new WeakMap<ClientHttp2Stream, () => boolean>();
  readonly #streams = new Set<ClientHttp2Stream>();
  /** Set while the node is silent. */
  #stall: NodeJS.Timeout | undefined;
  #isPinging = false;
  #isCongested = false;
  #respondedMs = -Infinity;
  #usedMs = performance.now();

  /** Without `wideStreams`, the session keeps its window. */
  constructor(http: ClientHttp2Session, socket: Socket, wideStreams?: WideStreams) {
    this.http = http;
    this.#socket = socket;
    this.#window = new StreamWindow(http);
    this.#wideStreams = wideStreams;
    // A session that is closing gracefully cannot ping.
    socket.setKeepAlive(true, PEER.checkMs);
    destroyAfterReset(socket);
    const timer = setInterval(() => void this.#check(), PEER.checkMs);
    socket.once('close', () => {
      clearInterval(timer);
      clearInterval(this.#stall);
    });
    this.connected = whenConnected(http, PEER.checkMs).then((problem) => {
      // A new attempt succeeds as soon as the node is back, while this one would wait for the kernel's backoff.
      if (problem === '') this.#responded();
      else this.destroy();
      return problem;
    });
  }

  /** Whether it takes new streams. After a silence, a new connection works sooner than the kernel's next retry. */
  get isOpen(): boolean {
    return !this.http.closed && !this.http.destroyed && this.#stall === undefined;
  }

  /** Whether a new stream would wait behind the data of others. */
  get isCongested(): boolean {
    return this.#isCongested && this.#streams.size > 0;
  }

  /** Whether the node has responded a moment ago. */
  get isResponding(): boolean {
    return performance.now() - this.#respondedMs < PEER.silenceMs;
  }

  request(path: string, headers: OutgoingHttpHeaders = {}, endStream = false): ClientHttp2Stream {
    const stream = this.http.request(
      { ':method': 'POST', ':path': path, ...headers },
      { endStream },
    );
    this.#streams.add(stream);
    this.#wideStreams?.add(stream, this.#window);
    stream.on('response', this.#responded).on('close', () => this.#streams.delete(stream));
    return stream;
  }

  /** The stream outlasts a silence of the node for as long as `isNeeded` returns true. */
  keep(stream: ClientHttp2Stream, isNeeded: () => boolean): void {
    this.#kept.set(stream, isNeeded);
  }

  /** Whether anything arrives from the node. Callers share one ping, but each has its own time limit. */
  answers(withinMs: number): Promise<boolean> {
    if (this.http.destroyed) return Promise.resolve(false);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const { bytesRead } = this.#socket;
    const onLate = (): void => {
      if (!this.#waiting.has(done)) return;
      const hasData = this.#socket.bytesRead > bytesRead;
      this.#isCongested ||= hasData;
      done(hasData);
    };
    // If this thread was blocked, the reply may be waiting in the socket.
    const timer = setTimeout(() => setImmediate(onLate), withinMs);
    const done = (isThere: boolean): void => {
      clearTimeout(timer);
      this.#waiting.delete(done);
      if (isThere) this.#responded();
      resolve(isThere);
    };
    this.#waiting.add(done);
    if (!this.#isPinging) void this.#ping();
    return promise;
  }

  /** Destroying only the session would wait until the socket has connected and sent its data. */
  destroy(): void {
    this.http.destroy();
    this.#socket.destroy();
  }

  readonly #responded = (): void => {
    this.#usedMs = this.#respondedMs = performance.now();
  };

  async #ping(): Promise<void> {
    this.#isPinging = true;
    const finish = (isThere: boolean): void => {
      this.#isPinging = false;
      for (const done of this.#waiting) done(isThere);
    };
    await this.connected;
    if (!this.isOpen) return finish(false);
    this.http.ping((error, durationMs) => {
      this.#isCongested = durationMs > PEER.silenceMs;
      finish(error === null);
    });
  }

  async #check(): Promise<void> {
    if (this.#streams.size === 0 && !this.#isPinging) {
      if (performance.now() - this.#usedMs > PEER.idleMs) this.destroy();
    } else if (this.isOpen && !(await this.answers(PEER.checkMs))) this.#awaitNode();
  }

  #awaitNode(): void {
    if (this.#stall !== undefined || this.#socket.destroyed) return;
    const { bytesRead } = this.#socket;
    this.#stall = setInterval(() => {
      if (this.#socket.bytesRead === bytesRead) return this.#closeUnneeded();
      clearInterval(this.#stall);
      this.#stall = undefined;
    }, PEER.silenceMs);
    this.#closeUnneeded();
  }

  #closeUnneeded(): void {
    const unneeded = [...this.#streams].filter((stream) => this.#kept.get(stream)?.() !== true);
    if (unneeded.length === this.#streams.size) return this.destroy();
    for (const stream of unneeded) stream.destroy(new Error("the task's node does not respond"));
  }
}
