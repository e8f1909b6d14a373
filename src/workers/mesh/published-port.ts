/**
 * One published port of this node: listens on its addresses, tries again where it cannot, and counts.
 * What it does with a client is its protocol's affair: tcp.ts, udp.ts.
 */
import type { Duplex } from 'node:stream';
import type { MeshPort } from '../../shared/lanes/mesh.ts';
import { NO_PORT_OPTIONS, portOptionsText } from '../../shared/model/port-options.ts';
import type { ServedPort } from './core/ways.ts';
import { lacksFamily, listenProblem, reservedProblem } from './port-problems.ts';
import { listenTcp } from './tcp.ts';
import { listenUdp } from './udp.ts';
import type { Dialler } from './dial.ts';

const RETRY_MS = 2000;

/** What all ports of a node share. */
export type PortHost = {
  readonly publish: readonly string[];
  readonly dialler: Dialler;
  /** Counts a connection until it closes; false where the node has no room for it. */
  readonly take: (client: Duplex) => boolean;
  readonly hasRoomToHold: () => boolean;
  /** The port can be had now, or cannot. */
  readonly onChange: () => void;
};

/** What a protocol's listener needs of its port. */
export type PortUse = {
  /** As the leader told it last. */
  readonly served: () => ServedPort;
  readonly host: PortHost;
  readonly counters: { connections: number; bytes: number; refused: number };
};

/** Something that listens. */
export type Listening = { close(): void };

export class PublishedPort {
  readonly #host: PortHost;
  readonly #counters = { connections: 0, bytes: 0, refused: 0 };
  #served: ServedPort;
  #listening: Listening[] = [];
  #error: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  /** Counts releases: a listener that opens after one is for an address that no longer applies. */
  #generation = 0;

  constructor(served: ServedPort, host: PortHost) {
    this.#served = served;
    this.#host = host;
    void this.#open();
  }

  /** Undefined until it is known whether the port can be had. */
  get state(): MeshPort | undefined {
    if (this.#error === undefined) return undefined;
    const { published, protocol } = this.#served;
    return { port: published, protocol, error: this.#error, ...this.#counters };
  }

  /** The port leads elsewhere, or is to be served another way. */
  update(served: ServedPort): void {
    const isMoved = served.address !== this.#served.address;
    this.#served = served;
    if (!isMoved) return;
    this.#release();
    void this.#open();
  }

  /** Connections that were taken go on. */
  close(): void {
    this.#release();
  }

  #release(): void {
    this.#generation += 1;
    clearTimeout(this.#timer);
    for (const one of this.#listening.splice(0)) one.close();
  }

  async #open(): Promise<void> {
    const { published, protocol, address } = this.#served;
    const generation = this.#generation;
    const reserved = reservedProblem(protocol, published);
    const addresses = address === '' ? this.#host.publish : [address];
    const problem = reserved === '' ? await this.#listen(addresses, generation) : reserved;
    if (generation !== this.#generation) return;
    if (problem !== '' && reserved === '') {
      this.#timer = setTimeout(() => void this.#open(), RETRY_MS);
    }
    if (problem === this.#error) return;
    this.#error = problem;
    this.#host.onChange();
  }

  /** Listens on all of the addresses or none. Gives the reason if it is none. */
  async #listen(addresses: readonly string[], generation: number): Promise<string> {
    const { published, protocol } = this.#served;
    const use = { served: () => this.#served, host: this.#host, counters: this.#counters };
    const listen = [listenTcp, listenUdp][protocol];
    if (listen === undefined) return 'Skein’s nodes serve TCP and UDP alone';
    const listening: Listening[] = [];
    let problem = '';
    for (const address of addresses) {
      try {
        listening.push(await listen({ host: address, port: published }, use));
      } catch (error) {
        if (lacksFamily(error, address)) continue;
        problem = listenProblem(error, address);
        break;
      }
    }
    if (listening.length === 0 && problem === '') {
      // Without IPv6 all addresses are those of IPv4.
      if (addresses.includes('::')) return this.#listen(['0.0.0.0'], generation);
      problem = 'the machine has none of the addresses';
    }
    if (problem !== '' || generation !== this.#generation) for (const one of listening) one.close();
    else this.#listening = listening;
    return problem;
  }
}

/** Whether two ports are served alike, so that nothing need be told. */
export const sameService = (a: ServedPort, b: ServedPort): boolean =>
  a.serviceId === b.serviceId &&
  a.target === b.target &&
  portOptionsText({ ...NO_PORT_OPTIONS, ...a }) === portOptionsText({ ...NO_PORT_OPTIONS, ...b });
