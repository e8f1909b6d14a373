/** A connection to a task that delivers every byte that has arrived, and tells a normal close from a reset. */
import { Socket } from 'node:net';
import type { ListenAddress } from '../../../lanes/edge.ts';
import { TASK_HTTP } from './limits.ts';
import { copyOfRead, SHARED_READS } from './read-buffer.ts';
import { unreadChunks } from './streams.ts';

type Done = (error?: Error | null) => void;

export type ConnectionEvents = {
  onBytes(bytes: Buffer): void;
  /** `error` is undefined if the task has closed the connection normally. */
  onClosed(error: Error | undefined): void;
};

export class Http1Connection extends Socket {
  /** The request that uses it. */
  user: ConnectionEvents | undefined;
  #writeError: NodeJS.ErrnoException | undefined;
  #isUpgraded = false;

  constructor({ host, port }: ListenAddress) {
    super({
      allowHalfOpen: true,
      onread: { buffer: SHARED_READS, callback: (length) => this.push(copyOfRead(length)) },
    });
    this.on('data', this.#onData).on('end', this.#onEnd).on('error', this.#onClosed);
    this.on('close', () => this.user?.onClosed(new Error('the connection was closed')));
    // If this thread was blocked, the connection may be established already.
    const onLate = (): void => {
      if (this.connecting) this.destroy(new Error('connection timed out'));
    };
    const timer = setTimeout(() => setImmediate(onLate), TASK_HTTP.connectMs).unref();
    this.connect({ host, port }, () => clearTimeout(timer));
    this.setNoDelay().setKeepAlive(true, TASK_HTTP.probeMs);
  }

  /** Makes it an ordinary socket, which first reads `rest`. */
  upgrade(rest: Buffer): void {
    this.#isUpgraded = true;
    this.user = undefined;
    this.pause().off('data', this.#onData).off('end', this.#onEnd);
    if (rest.length > 0) this.unshift(rest);
  }

  override _write(chunk: unknown, encoding: BufferEncoding, done: Done): void {
    // oxlint-disable-next-line no-underscore-dangle -- the name is that of node:stream
    super._write(chunk, encoding, this.#deferError(done));
  }

  override _writev(chunks: { chunk: unknown; encoding: BufferEncoding }[], done: Done): void {
    // oxlint-disable-next-line no-underscore-dangle -- the name is that of node:stream
    super._writev?.(chunks, this.#deferError(done));
  }

  /** A failed write would close the socket, in which the task's refusal of an upload may still be unread (EDG42). */
  #deferError(done: Done): Done {
    if (this.#isUpgraded) return done;
    return (error) => {
      this.#writeError ??= error ?? undefined;
      done();
    };
  }

  readonly #onData = (bytes: Buffer): void => {
    if (this.user === undefined) this.destroy();
    else this.user.onBytes(bytes);
  };

  /** libuv can report a reset as the end. A write then fails with ECONNRESET; EPIPE means that the end came first. */
  readonly #onEnd = (): void => {
    if (this.user === undefined) return void this.destroy();
    this.write(Buffer.alloc(0));
    setImmediate(() => {
      this.#onClosed(this.#writeError?.code === 'EPIPE' ? undefined : this.#writeError);
    });
  };

  readonly #onClosed = (error: Error | undefined): void => {
    if (this.#isUpgraded) return;
    this.off('data', this.#onData).destroy();
    for (const bytes of unreadChunks(this)) this.user?.onBytes(bytes);
    const { user } = this;
    this.user = undefined;
    user?.onClosed(error);
  };
}
