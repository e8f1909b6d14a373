/**
 * A simulated worker's connection to its manager: mutual TLS as on a real node, with a minimal
 * HTTP/2 client (`http2.ts`). All output of one event-loop iteration is sent in one write.
 */
import type { TLSSocket } from 'node:tls';
import {
  connectToManager,
  type ManagerTarget,
  SERVER_NAMES,
} from '../../src/main/cluster/rpc/connection.ts';
import { frame } from '../../src/main/cluster/rpc/frames.ts';
import { type CallEvents, callHeaders, type CallHeaders, Http2Client } from './http2.ts';

export type Headers = { readonly path: string; readonly fields: CallHeaders };

export const headersOf = ({ path }: { readonly path: string }, timeoutMs?: number): Headers => ({
  path,
  fields: callHeaders(path, SERVER_NAMES.MANAGER, timeoutMs),
});

export class CrowdConnection {
  readonly #socket: TLSSocket;
  readonly #onEnd: (error: Error) => void;
  #client: Http2Client | undefined;
  #unsent: Buffer[] = [];

  /**
   * Connects, and calls `onReady` once calls can be made. `onEnd` receives the error if the
   * connection fails or the manager closes it.
   */
  constructor(target: ManagerTarget, onReady: () => void, onEnd: (error: Error) => void) {
    this.#onEnd = onEnd;
    const socket = connectToManager(target, () => {
      socket.setNoDelay(true);
      const client = new Http2Client((bytes) => this.#send(bytes));
      this.#client = client;
      socket.on('data', (chunk: Buffer) => this.#receive(client, chunk));
      onReady();
    });
    this.#socket = socket;
    socket.on('error', onEnd);
    socket.once('close', () => onEnd(new Error('the manager closed the connection')));
  }

  /**
   * Starts a call with one request. If the manager accepts no more calls, the call and the
   * connection end at once.
   */
  call(headers: Headers, request: Uint8Array, events: CallEvents): void {
    const client = this.#client;
    if (client !== undefined && !client.isLeaving) {
      client.call(headers.fields, frame(request), events);
      return;
    }
    this.#onEnd(new Error('the manager takes no more calls'));
    events.onEnd();
  }

  /** Destroys the connection, and ends its calls. */
  close(): void {
    this.#socket.destroy();
    this.#client?.endAll();
  }

  #receive(client: Http2Client, chunk: Buffer): void {
    try {
      client.receive(chunk);
    } catch (error) {
      this.#onEnd(error instanceof Error ? error : new Error(String(error)));
    }
  }

  #send(bytes: Buffer): void {
    this.#unsent.push(bytes);
    // Flush after the current work has finished, so that its writes are combined.
    if (this.#unsent.length === 1) process.nextTick(() => this.#flush());
  }

  #flush(): void {
    const unsent = this.#unsent;
    if (unsent.length === 0 || this.#socket.destroyed) return;
    this.#unsent = [];
    this.#socket.write(Buffer.concat(unsent));
  }
}
