/**
 * The sockets of a published UDP port. A reply from a wildcard socket has the source address of the route to the
 * client, and Node cannot set another. So each of the host's addresses gets its own socket as well (MSH15).
 */
import { createSocket, type Socket } from 'node:dgram';
import { whyOf } from '../../shared/kit/why.ts';
import { lacksAddress } from './port-problems.ts';
import type { Listening, PortUse } from './port-use.ts';
import { UdpPort } from './udp.ts';

type Where = { readonly host: string; readonly port: number };

export async function listenUdp(where: Where, use: PortUse): Promise<Listening> {
  const exclusive = await bind(where, false, use);
  if (where.host !== '::' && where.host !== '0.0.0.0') return new UdpPort(exclusive, use);
  // That bind has shown that no other program has the port. This port's own sockets have to share it.
  await exclusive[Symbol.asyncDispose]();
  const listener = new WildcardListener(new UdpPort(await bind(where, true, use), use), where, use);
  await listener.follow(use.host.addresses.current);
  if (listener.problem === '') return listener;
  listener.close();
  throw new Error(listener.problem);
}

async function bind(where: Where, reusePort: boolean, { host }: PortUse): Promise<Socket> {
  const type = where.host.includes(':') ? 'udp6' : 'udp4';
  const socket = createSocket({ type, reusePort, ipv6Only: where.host === '::1' });
  await host.listeners.bind(socket, where);
  return socket;
}

class WildcardListener implements Listening {
  /** Why an address has no socket; empty if all have one. */
  problem = '';
  readonly #wildcard: Listening;
  readonly #where: Where;
  readonly #use: PortUse;
  readonly #byAddress = new Map<string, Listening>();
  readonly #unwatch: () => void;
  #state: 'idle' | 'binding' | 'closed' = 'idle';

  constructor(wildcard: Listening, where: Where, use: PortUse) {
    this.#wildcard = wildcard;
    this.#where = where;
    this.#use = use;
    this.#unwatch = use.host.addresses.watch((addresses) => void this.follow(addresses));
  }

  close(): void {
    this.#state = 'closed';
    this.#unwatch();
    for (const socket of [this.#wildcard, ...this.#byAddress.values()]) socket.close();
    this.#byAddress.clear();
  }

  /** Opens sockets for new addresses, and closes those of removed ones. */
  async follow(addresses: readonly string[]): Promise<void> {
    if (this.#state !== 'idle') return;
    this.#state = 'binding';
    for (const [address, socket] of this.#byAddress) {
      if (addresses.includes(address)) continue;
      socket.close();
      this.#byAddress.delete(address);
    }
    let problem = '';
    for (const address of addresses) {
      const isServed = this.#where.host === '::' || !address.includes(':');
      if (!isServed || this.#byAddress.has(address)) continue;
      problem = (await this.#add(address)) || problem;
    }
    this.problem = problem;
    if (this.#state === 'binding') this.#state = 'idle';
  }

  /** Resolves with why it failed, or with an empty string. */
  async #add(address: string): Promise<string> {
    let free: (() => void) | undefined;
    try {
      free = this.#use.host.limits.listener(this.#use.served());
      const socket = await bind({ host: address, port: this.#where.port }, true, this.#use);
      const port = new UdpPort(socket, this.#use);
      const close = (): void => {
        port.close();
        free?.();
      };
      if (this.#state === 'closed') close();
      else this.#byAddress.set(address, { close });
      return '';
    } catch (error) {
      free?.();
      // The address was just removed, or IPv6 is still checking it for duplicates.
      return lacksAddress(error) ? '' : whyOf(error);
    }
  }
}
