/** The TCP side of the mesh port: decides which connections get a TLS handshake, and limits them until it ends (MSH31, MSH34). */
import { createServer, type Socket } from 'node:net';
import type { Listeners } from '../listeners/listeners.ts';
import { budgetBytes, plainAddress } from '../memory-budget.ts';
import { CONNECTION_BYTES, MeteredConnections } from '../metered-connections.ts';

const HANDSHAKE = { lifetimeMs: 10_000, receivedBytes: 64 << 10 } as const;
/** A node that has just joined may connect before its address is known here, so its connection waits unread. */
const RECHECK_MS = 200;

export class PeerPort {
  readonly #server = createServer({ pauseOnConnect: true }, (socket) => this.#accept(socket));
  readonly #unverified = new MeteredConnections({ ...HANDSHAKE, bytes: budgetBytes('mesh') });
  readonly #handshake: (socket: Socket) => void;
  readonly #allows: (address: string) => boolean;

  constructor(
    handshake: (socket: Socket) => void,
    allows: (address: string) => boolean = () => true,
  ) {
    this.#handshake = handshake;
    this.#allows = allows;
  }

  /** Resolves with the port. Rejects if it cannot be bound. */
  listen(host: string, port: number, listeners: Listeners): Promise<number> {
    return listeners.listen('peer', this.#server, { host, port });
  }

  /** The connection has shown the certificate of a current node. */
  trust(socket: Socket): void {
    this.#unverified.release(socket);
  }

  close(): void {
    this.#server.close();
    this.#unverified.closeAll();
  }

  #accept(socket: Socket): void {
    socket.on('error', () => socket.destroy());
    this.#unverified.add(socket, CONNECTION_BYTES.tls);
    this.#admit(socket);
  }

  #admit(socket: Socket): void {
    if (socket.destroyed) return;
    const { remoteAddress, localAddress } = socket;
    if (remoteAddress === localAddress || this.#allows(plainAddress(remoteAddress)))
      this.#handshake(socket);
    else setTimeout(() => this.#admit(socket), RECHECK_MS).unref();
  }
}
