/**
 * One published port of this node: listens on its addresses, retries after a failure, and keeps counters. Clients
 * are handled by tcp.ts and udp-listener.ts.
 */
import type { MeshPort } from '../../shared/lanes/mesh.ts';
import {
  addressesOf,
  isWildcard,
  listenAddresses,
} from '../../shared/model/networks/port-options.ts';
import type { ServedPort } from '../../shared/host/peers/core/backends.ts';
import { isStubResolverPort } from '../../shared/host/stub-resolver.ts';
import { LOOPBACKS } from './local-addresses.ts';
import { lacksFamily, listenProblem, reservedProblem } from './port-problems.ts';
import type { Listening, PortHost } from './port-use.ts';
import { listenTcp } from './tcp.ts';
import { listenUdp } from './udp-listener.ts';

const RETRY_MS = 2000;

export class PublishedPort {
  /** Resolves after the first attempt to listen on the current addresses. */
  opened: Promise<void>;
  readonly #host: PortHost;
  readonly #counters = { connections: 0, bytes: 0, refused: 0 };
  #served: ServedPort;
  #listening: Listening[] = [];
  #error: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #unwatch: (() => void) | undefined;
  /** Counts releases: a listener that opens after one is for an address that no longer applies. */
  #generation = 0;

  constructor(served: ServedPort, host: PortHost) {
    this.#served = served;
    this.#host = host;
    this.opened = this.#open();
  }

  /** Undefined until the first attempt to listen has finished. */
  get state(): Omit<MeshPort, 'refusingTasks'> | undefined {
    if (this.#error === undefined) return undefined;
    const { published, protocol } = this.#served;
    const partial = this.#listening.find(({ problem = '' }) => problem !== '')?.problem;
    const warning = partial ?? this.#host.limits.warning(this.#served);
    return { port: published, protocol, error: this.#error, warning, ...this.#counters };
  }

  get served(): ServedPort {
    return this.#served;
  }

  /** Applies a new description, and listens again if the addresses have changed. */
  update(served: ServedPort): void {
    const isMoved = addressesOf(served).join() !== addressesOf(this.#served).join();
    this.#served = served;
    if (isMoved) this.#reopen();
  }

  #reopen(): void {
    this.#release();
    this.opened = this.#open();
  }

  /** Established connections stay open. */
  close(): void {
    this.#release();
  }

  #release(): void {
    this.#generation += 1;
    clearTimeout(this.#timer);
    this.#unwatch?.();
    this.#unwatch = undefined;
    for (const one of this.#listening.splice(0)) one.close();
  }

  /** Beside a stub resolver, a wildcard stands for each of the host's addresses, and follows their changes (MSH60). */
  #addresses(): readonly string[] {
    const { addresses, publish } = this.#host;
    const asked = listenAddresses(this.#served, publish);
    if (!asked.some(isWildcard) || !isStubResolverPort(this.#served.published)) return asked;
    this.#unwatch ??= addresses.watch((current) => {
      if (current.join() !== known.join()) this.#reopen();
    });
    const known = addresses.current;
    return [...LOOPBACKS, ...known].filter(
      (address) => asked.includes('::') || !address.includes(':'),
    );
  }

  async #open(): Promise<void> {
    const { published, protocol } = this.#served;
    const generation = this.#generation;
    const reserved = reservedProblem(protocol, published);
    const addresses = this.#addresses();
    const problem = reserved === '' ? await this.#listen(addresses, generation) : reserved;
    if (generation !== this.#generation) return;
    if (problem !== '' && reserved === '') {
      this.#timer = setTimeout(() => void this.#open(), RETRY_MS);
    }
    if (problem !== '' && problem === this.#error) return;
    this.#error = problem;
    this.#host.onChange();
  }

  /** Listens on all of the addresses or none. Resolves with the error message, or with ''. */
  async #listen(addresses: readonly string[], generation: number): Promise<string> {
    const { published, protocol } = this.#served;
    const use = { served: () => this.#served, host: this.#host, counters: this.#counters };
    const listen = [listenTcp, listenUdp][protocol];
    if (listen === undefined) return 'Skein nodes support only TCP and UDP';
    const { limits } = this.#host;
    const listening: Listening[] = [];
    const bound: string[] = [];
    let problem = '';
    for (const address of addresses) {
      const reserved: Listening[] = [];
      try {
        reserved.push({ close: limits.listener(this.#served) });
        if (bound.length === 0) reserved.push({ close: limits.portNumber(this.#served) });
        listening.push(await listen({ host: address, port: published }, use), ...reserved);
        bound.push(address);
      } catch (error) {
        for (const one of reserved) one.close();
        if (lacksFamily(error, address)) continue;
        problem = listenProblem(error, address);
        break;
      }
    }
    if (bound.length === 0 && problem === '') {
      // Without IPv6, fall back to the IPv4 wildcard.
      if (addresses.includes('::')) return this.#listen(['0.0.0.0'], generation);
      problem = 'this host has none of the addresses';
    }
    if (problem !== '' || generation !== this.#generation) for (const one of listening) one.close();
    else this.#listening = listening;
    return problem;
  }
}
