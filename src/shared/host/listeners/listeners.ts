/**
 * Opens a thread's listening sockets, and hands them over (shared/lanes/handover.ts). A successor gets the very same
 * sockets, so nothing in their queues is lost, and a port stays exclusive to this node (MSH16).
 */
import type { Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { type ListenOptions, Server } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { whyOf } from '../../kit/why.ts';
import { type LogMessage, logMessage } from '../../lanes/common.ts';
import type { ListenAddress } from '../../lanes/edge.ts';
import type { FromHandover, HandoverData } from '../../lanes/handover.ts';
import { boundPort, descriptorOf, forbidAddressReuse, stopReceiving } from '../socket-options.ts';
import { offer, type OfferPlace, takeOffers } from './offers.ts';
import { closeDescriptor } from './pass-descriptors.ts';

/** How long a retired thread still sends UDP replies, and takes a last request on an idle connection. */
export const RETIRE_GRACE_MS = 5000;
const POLL_MS = 500;

type Purpose = 'tcp' | 'udp' | 'peer' | 'http' | 'https';
type Entry = { readonly socket: Server | UdpSocket; readonly adopt: (fd: number) => void };

export type ListenersOptions = {
  readonly thread: OfferPlace['thread'];
  readonly handover: HandoverData | undefined;
  readonly send: (message: FromHandover | LogMessage) => unknown;
};

/** Other versions of Skein look sockets up by these names. */
const nameOf = (purpose: Purpose, { host, port }: ListenAddress): string =>
  `${purpose} ${host} ${port}`;

export class Listeners {
  readonly #send: ListenersOptions['send'] | undefined;
  /** A closed server stays here until its last connection has closed. */
  readonly #entries = new Map<string, Entry>();
  /** The old thread's sockets, until `takeOver`. */
  readonly #inherited = new Map<string, number>();
  readonly #started: Promise<void> | undefined;
  #endOffer: (() => void) | undefined;
  #draining: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(options?: ListenersOptions) {
    this.#send = options?.send;
    if (options?.handover === undefined) return;
    this.#started = this.#start({ ...options.handover, thread: options.thread });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  get isRetired(): boolean {
    return this.#draining !== undefined;
  }

  /** Resolves with the port. An inherited socket is left to the old thread until `takeOver`. */
  async listen(
    purpose: Purpose,
    server: Server,
    options: ListenOptions & ListenAddress,
  ): Promise<number> {
    await this.#started;
    const name = nameOf(purpose, options);
    const inherited = this.#inherited.get(name);
    if (inherited === undefined) await once(server.listen(options), 'listening');
    this.#add(name, { socket: server, adopt: (fd) => server.listen({ fd }, options.backlog) });
    if (inherited !== undefined) return boundPort(inherited);
    const address = server.address();
    return typeof address === 'object' && address !== null ? address.port : 0;
  }

  /** As `listen`. Closes the socket if it fails. */
  async bind(socket: UdpSocket, address: ListenAddress): Promise<void> {
    await this.#started;
    const name = nameOf('udp', address);
    try {
      if (!this.#inherited.has(name)) {
        const listening = once(socket, 'listening');
        socket.bind(address.port, address.host);
        await listening;
      }
    } catch (error) {
      socket.close();
      throw error;
    }
    this.#add(name, { socket, adopt: (fd) => forbidAddressReuse(socket.bind({ fd })) });
  }

  /** Once the thread has `opened` its listeners, serves the inherited ones among them, and closes the rest. */
  async takeOver(opened: readonly (Promise<unknown> | undefined)[]): Promise<void> {
    for (const step of [this.#started, ...opened]) await step;
    if (this.#isClosed) return;
    for (const [name, fd] of this.#inherited) {
      const adopt = this.#entries.get(name)?.adopt ?? closeDescriptor;
      adopt(fd);
    }
    this.#inherited.clear();
    this.#send?.({ t: 'serving' });
  }

  /** Accepts nothing more, and reports when the thread is idle. UDP sockets can send until their owners close them. */
  retire(isIdle: () => boolean): void {
    this.close();
    for (const { socket } of this.#entries.values()) stopAccepting(socket);
    let wasIdle = false;
    this.#draining = setInterval(() => {
      // One more period lets the last data reach other nodes.
      if (wasIdle) {
        clearInterval(this.#draining);
        this.#send?.({ t: 'drained' });
      }
      wasIdle = this.#entries.size === 0 && isIdle();
    }, POLL_MS);
  }

  /** The sockets' owners close them. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#draining);
    this.#endOffer?.();
    for (const fd of this.#inherited.values()) closeDescriptor(fd);
    this.#inherited.clear();
  }

  #add(name: string, entry: Entry): void {
    const events: NodeJS.EventEmitter = entry.socket;
    this.#entries.set(name, entry);
    // A failed accept or receive, as with EMFILE, affects only one client.
    events.on('error', () => undefined);
    events.once('close', () => {
      if (this.#entries.get(name) === entry) this.#entries.delete(name);
    });
    if (this.#isClosed) stopAccepting(entry.socket);
  }

  async #start(place: OfferPlace & HandoverData): Promise<void> {
    while (place.isSuccessor && !this.#isClosed) {
      try {
        await takeOffers(place, this.#inherited);
        break;
      } catch (error) {
        this.#warn('cannot take over the ports of the previous traffic process; retrying', error);
        await sleep(POLL_MS);
      }
    }
    if (this.#isClosed) return this.close();
    this.#endOffer = offer(
      place,
      () => this.#descriptors(),
      (error) =>
        this.#warn('cannot prepare a handover; an upgrade will close ports briefly', error),
    );
  }

  #descriptors(): ReadonlyMap<string, number> {
    const all = [...this.#entries].map(
      ([name, { socket }]) => [name, descriptorOf(socket)] as const,
    );
    return new Map(all.filter(([, fd]) => fd >= 0));
  }

  #warn(text: string, error: unknown): void {
    this.#send?.(logMessage('warn', text, { reason: whyOf(error) }));
  }
}

function stopAccepting(socket: Server | UdpSocket): void {
  if (socket instanceof Server) socket.close();
  else stopReceiving(socket);
}
