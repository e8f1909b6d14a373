/** A connection to a local task. All such sockets read into one buffer, from which each chunk is copied at once. */
import { Socket, type SocketConstructorOpts } from 'node:net';
import type { Duplex } from 'node:stream';

const BUFFER_BYTES = 1 << 16;

const shared = Buffer.allocUnsafe(BUFFER_BYTES);

type Target = { readonly to: Duplex; readonly onBytes: (bytes: number) => void };

export class TaskSocket extends Socket {
  /** Resolves when the task sends its first byte or the connection closes. */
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

  /** The socket is paused until `passTo` is called. */
  static make(fd?: number): TaskSocket {
    const socket: TaskSocket = new TaskSocket({
      ...(fd !== undefined && { fd }),
      allowHalfOpen: true,
      onread: {
        buffer: shared,
        callback: (length) => socket.#take(shared.subarray(0, length)),
      },
    });
    socket.pause();
    return socket;
  }

  /** Like `pipe`. */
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
    // The write may be queued, while another connection reads into the buffer.
    return to.write(Buffer.from(chunk));
  }
}
