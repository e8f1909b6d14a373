/** Takes the requests that the mesh port relays, and accepts each only from the node that its job names. */
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import { createServer, type Socket } from 'node:net';
import * as v from 'valibot';
import { LocalConnection } from './local-connection.ts';
import type { Receiver } from './receiver.ts';
import { lineOf, readLine, PeerRequest } from './transfer-protocol.ts';
import type { LeaseRequest } from '../../shared/model/data/volume-failover.ts';

const REQUEST_MS = 30_000;

/** Without a receiver, the job is done. */
type Expected = { readonly nodeId: string; readonly receiver: Receiver | undefined };

/** Never rejects. */
type Grant = (caller: string, request: LeaseRequest) => Promise<boolean>;

export class TransferServer {
  readonly #path: string;
  readonly #server = createServer({ allowHalfOpen: true }, (socket) => void this.#serve(socket));
  readonly #sockets = new Set<Socket>();
  readonly #expected = new Map<string, Expected>();
  #grant: Grant | undefined;
  #listening: Promise<void> | undefined;

  constructor(path: string) {
    this.#path = path;
  }

  /** Accepts the job's requests until the signal aborts. */
  async expect(jobId: string, expected: Expected, signal: AbortSignal): Promise<void> {
    await (this.#listening ??= this.#listen());
    signal.throwIfAborted();
    this.#expected.set(jobId, expected);
    signal.addEventListener('abort', () => this.#expected.delete(jobId), { once: true });
  }

  async serveLeases(grant: Grant): Promise<void> {
    this.#grant = grant;
    await (this.#listening ??= this.#listen());
  }

  /** For a transfer within this node. */
  connect(nodeId: string): LocalConnection {
    return new LocalConnection(this.#path, nodeId);
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  async #listen(): Promise<void> {
    try {
      await rm(this.#path, { force: true });
      await once(this.#server.listen(this.#path), 'listening');
    } catch (error) {
      this.#listening = undefined;
      throw error;
    }
  }

  async #serve(socket: Socket): Promise<void> {
    this.#sockets.add(socket);
    socket.on('error', () => socket.destroy()).once('close', () => this.#sockets.delete(socket));
    let caller: string;
    let request: PeerRequest;
    try {
      using _ = setTimeout(() => socket.destroy(), REQUEST_MS);
      caller = await readLine(socket);
      request = v.parse(PeerRequest, JSON.parse(await readLine(socket)));
    } catch {
      return void socket.destroy();
    }
    if (request.op === 'lease') {
      socket.end(lineOf({ isGranted: await this.#grant?.(caller, request) }));
      return socket.destroySoon();
    }
    const expected = this.#expected.get(request.job);
    if (expected?.nodeId !== caller) socket.end(lineOf({ isUnknown: true }));
    else if (expected.receiver === undefined) socket.end(lineOf({ isDone: true }));
    else await expected.receiver.serve(request, socket);
    socket.destroySoon();
  }
}
