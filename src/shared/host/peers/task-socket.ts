/**
 * A connection to a task of this node. All of them read into one buffer, one after the other: what is read is
 * mostly written on in the same moment, so no read needs a buffer of its own.
 */
import { Socket, type SocketConstructorOpts } from 'node:net';
import type { Duplex } from 'node:stream';

const BUFFER_BYTES = 1 << 16;

let shared = Buffer.allocUnsafe(BUFFER_BYTES);

type Target = { readonly to: Duplex; readonly onBytes: (bytes: number) => void };

export class TaskSocket extends Socket {
  /** Resolves with the task's first word, or the end of the connection. */
  readonly answered: Promise<void>;
  readonly #answer: () => void;
  #target: Target | undefined;

  constructor(options: SocketConstructorOpts) {
    super(options);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.answered = promise;
    this.#answer = resolve;
    this.once('close', resolve);
  }

  /** Reads nothing until it is known who is to get it. */
  static make(): TaskSocket {
    const socket: TaskSocket = new TaskSocket({
      allowHalfOpen: true,
      onread: {
        buffer: () => shared,
        callback: (length) => socket.#take(shared.subarray(0, length)),
      },
    });
    socket.pause();
    return socket;
  }

  /** As `pipe` does. */
  passTo(to: Duplex, onBytes: (bytes: number) => void): void {
    this.#target = { to, onBytes };
    to.on('drain', () => this.resume());
    this.once('end', () => to.end());
    this.resume();
  }

  #take(chunk: Buffer): boolean {
    if (this.#target === undefined) return false;
    const { to, onBytes } = this.#target;
    onBytes(chunk.length);
    this.#answer();
    // A stream of HTTP/2 sends later what it says it has sent.
    if (!(to instanceof Socket)) return to.write(Buffer.from(chunk));
    const goesOn = to.write(chunk);
    // What was not sent at once still stands in the buffer.
    if (to.writableLength > 0) shared = Buffer.allocUnsafe(BUFFER_BYTES);
    return goesOn;
  }
}
