/** Takes accepted connections through the PROXY protocol and TLS to the server of their protocol, within the limits. */
import type { Socket } from 'node:net';
import { callerOf, plainAddress } from '../../shared/host/memory-budget.ts';
import { Accounts } from '../../shared/host/peers/accounts.ts';
import { Shares } from '../../shared/host/peers/core/shares.ts';
import type { EdgeThreadData, ShedMessage } from '../../shared/lanes/edge.ts';
import type { Certificates } from './certificates.ts';
import { ConnectionAccount, COST } from './connection-account.ts';
import { readProxyHeader } from './core/proxy-protocol.ts';
import { answer, type Incoming } from './incoming.ts';
import { Http1Server } from './http1-server.ts';
import { Http2Server } from './http2-server.ts';
import type { EdgeLimits } from './limits.ts';
import { TlsServer } from './tls-server.ts';

/** For load balancers, whatever host they name (EDG24). */
const HEALTH_PATH = /^\/\.well-known\/skein\/health(?:\?|$)/;

export type FrontOptions = {
  readonly limits: EdgeLimits;
  readonly certificates: Certificates;
  readonly fallback: EdgeThreadData['fallback'];
  readonly isTrusted: (address: string) => boolean;
  readonly onRequest: (client: Incoming) => void;
  readonly onShed: (message: ShedMessage) => void;
  readonly warn: (text: string, fields: object) => void;
};

export class Front {
  readonly tls: TlsServer;
  readonly #options: FrontOptions;
  readonly #http1: Http1Server;
  readonly #http2: Http2Server;
  readonly #shares: Shares;
  readonly #accounts: Accounts;
  /** With the function that frees each one's share. */
  readonly #sockets = new Map<Socket, () => void>();

  constructor(options: FrontOptions) {
    const { limits, certificates, fallback } = options;
    const onRequest = (client: Incoming): void => {
      if (HEALTH_PATH.test(client.target)) answer(client, { status: 200, text: 'ok\n' });
      else options.onRequest(client);
    };
    this.#options = options;
    this.#shares = new Shares(limits.connections);
    this.#accounts = new Accounts(limits.memoryBytes, options.onShed);
    this.#http1 = new Http1Server(limits, onRequest);
    this.#http2 = new Http2Server(limits, onRequest);
    this.tls = new TlsServer(certificates, fallback, limits.headersMs);
  }

  get isEmpty(): boolean {
    return this.#sockets.size === 0;
  }

  accept(socket: Socket, isTls: boolean): void {
    const { isTrusted } = this.#options;
    const peer = plainAddress(socket.remoteAddress);
    if (!this.#admit(socket, peer)) return;
    socket.on('error', () => socket.destroy());
    socket.once('close', () => {
      this.#sockets.get(socket)?.();
      this.#sockets.delete(socket);
    });
    const account = new ConnectionAccount(this.#accounts, socket, peer, isTrusted);
    const serve = (address: string): void => {
      if (isTls) this.#secure(socket, address, account);
      else this.#http1.accept(socket.resume(), { address, serverName: undefined }, account);
    };
    if (!isTrusted(peer)) return serve(peer);
    this.#readProxyHeader(socket, (address = peer) => {
      account.setAddress(address);
      if (this.#admit(socket, address)) serve(address);
    });
  }

  /**
   * Requests in progress continue. The next response asks the client to use a new connection. Closing an idle
   * connection could cross a request, so that waits for `graceMs`.
   */
  close(graceMs: number): void {
    this.#http1.close(graceMs);
    this.#http2.close(graceMs);
  }

  destroy(): void {
    for (const socket of this.#sockets.keys()) socket.destroy();
  }

  /** Counts the connection for this address instead of any earlier one, or closes it. */
  #admit(socket: Socket, address: string): boolean {
    const caller = callerOf(address);
    this.#sockets.get(socket)?.();
    const free = this.#shares.take(caller);
    if (free === undefined) {
      const connections = this.#shares.count(caller);
      this.#options.warn('too many HTTP connections; refusing new ones', { address, connections });
      socket.destroy();
    } else this.#sockets.set(socket, free);
    return free !== undefined;
  }

  /** Leaves the socket paused at the first byte after the header, if there is one. */
  #readProxyHeader(socket: Socket, done: (address: string | undefined) => void): void {
    const { limits, warn } = this.#options;
    const timer = setTimeout(() => socket.destroy(), limits.headersMs);
    const stopTimer = (): void => clearTimeout(timer);
    let data: Buffer = Buffer.alloc(0);
    const onData = (chunk: Buffer): void => {
      data = Buffer.concat([data, chunk]);
      const header = readProxyHeader(data);
      if (header === 'incomplete') return;
      if (header === 'invalid') {
        warn('invalid PROXY protocol header', { address: plainAddress(socket.remoteAddress) });
        return void socket.destroy();
      }
      stopTimer();
      socket.pause().off('data', onData).off('close', stopTimer);
      socket.unshift(data.subarray(header.bytes));
      done(header.address);
    };
    socket.on('data', onData).on('close', stopTimer);
  }

  #secure(plain: Socket, address: string, account: ConnectionAccount): void {
    account.charge(COST.tls);
    this.tls.accept(plain, (socket, serverName) => {
      account.secured(socket);
      const server = socket.alpnProtocol === 'h2' ? this.#http2 : this.#http1;
      server.accept(socket, { address, serverName }, account);
    });
  }
}
