/**
 * A connection to another node, with pings to detect a dead peer. A host that loses power does not close its
 * connections, so their streams would hang forever.
 */
import type { ClientHttp2Session, ClientHttp2Stream, OutgoingHttpHeaders } from 'node:http2';
import { PEER } from './peer-limits.ts';

export class PeerSession {
  readonly http: ClientHttp2Session;
  #streams = 0;
  readonly #waiting = new Set<(isThere: boolean) => void>();
  #isPinging = false;

  constructor(http: ClientHttp2Session) {
    this.http = http;
    const timer = setInterval(() => void this.#check(), PEER.checkMs);
    http.once('close', () => clearInterval(timer));
  }

  get isOpen(): boolean {
    return !this.http.closed && !this.http.destroyed;
  }

  request(path: string, headers: OutgoingHttpHeaders = {}, endStream = false): ClientHttp2Stream {
    const stream = this.http.request(
      { ':method': 'POST', ':path': path, ...headers },
      { endStream },
    );
    this.#streams += 1;
    stream.once('close', () => (this.#streams -= 1));
    return stream;
  }

  /** Whether the node responds at all, even if it is busy. Callers share one ping, but each has its own time limit. */
  answers(withinMs: number): Promise<boolean> {
    if (!this.isOpen) return Promise.resolve(false);
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const timer = setTimeout(() => done(false), withinMs);
    const done = (isThere: boolean): void => {
      clearTimeout(timer);
      this.#waiting.delete(done);
      resolve(isThere);
    };
    this.#waiting.add(done);
    if (!this.#isPinging) this.#ping();
    return promise;
  }

  #ping(): void {
    this.#isPinging = true;
    this.http.ping((error) => {
      this.#isPinging = false;
      for (const done of this.#waiting) done(error === null);
    });
  }

  async #check(): Promise<void> {
    // Abandon a pending connect: a new one succeeds as soon as the node is back.
    if (this.http.connecting) this.http.destroy();
    if (this.#streams === 0 || !this.isOpen) return;
    if (!(await this.answers(PEER.checkMs))) this.http.destroy();
  }
}
