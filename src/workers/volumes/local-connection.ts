/** A sender's connection to a receiver on its own node, through the socket to which the mesh port relays. */
import { connect, type Socket } from 'node:net';
import * as v from 'valibot';
import type { PeerConnection } from './peer-connection.ts';
import { lineOf, type PeerRequest, readLine, TransferResponse } from './transfer-protocol.ts';

export type Connection = Pick<PeerConnection, 'ask' | 'open' | typeof Symbol.dispose>;

export class LocalConnection implements Connection {
  readonly #path: string;
  readonly #nodeId: string;
  readonly #sockets = new Set<Socket>();

  constructor(path: string, nodeId: string) {
    this.#path = path;
    this.#nodeId = nodeId;
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async ask(request: PeerRequest, signal: AbortSignal): Promise<TransferResponse> {
    const { stream, response } = await this.open(request, signal);
    stream.destroy();
    return response;
  }

  async open(request: PeerRequest, signal: AbortSignal): ReturnType<Connection['open']> {
    const stream = connect({ path: this.#path, allowHalfOpen: true, signal });
    this.#sockets.add(stream);
    // The reads notice the close that follows an error.
    stream.on('error', () => undefined).once('close', () => this.#sockets.delete(stream));
    stream.write(`${this.#nodeId}\n${lineOf(request)}`);
    try {
      return { stream, response: v.parse(TransferResponse, JSON.parse(await readLine(stream))) };
    } catch (error) {
      const cause = stream.errored ?? error;
      stream.destroy();
      signal.throwIfAborted();
      throw cause;
    }
  }
}
