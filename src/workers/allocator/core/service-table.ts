/**
 * The services' virtual IPs and published ports.
 *
 * Allocation is all or nothing. Until it succeeds, a service keeps what it has, because that is
 * still in the store, and its new tasks wait. What it no longer needs is freed only with the
 * result.
 */
import assert from 'node:assert/strict';
import type { AddressOn, PublishedPort } from '../../../shared/lanes/allocation.ts';
import { type Holding, holdingOf } from './address-space.ts';
import type { Agenda } from './agenda.ts';
import type { NetworkEntry, NetworkTable } from './network-table.ts';
import { dynamicKeyOf, isPossible, PortTable, portKey, type PortKey } from './port-table.ts';
import type { NamedPool } from './serial-pool.ts';
import { RANK, Waiter, WaitList } from './wait-list.ts';

/** A service's requirements, from the latest revision of its spec. */
export type ServiceWants = {
  readonly revision: number;
  readonly name: string;
  readonly wantsVips: boolean;
  readonly networks: readonly number[];
  readonly ports: readonly PublishedPort[];
  readonly fixedVips: readonly AddressOn[];
};

export class ServiceEntry extends Waiter {
  readonly handle: number;
  wants: ServiceWants;
  readonly vips = new Map<NetworkEntry, Holding>();
  /** Its ports in ingress mode, with their numbers. */
  heldPorts: readonly PublishedPort[] = [];
  /** Whether it is fully allocated. */
  allocated = false;
  /** The tasks that wait until the service is allocated. */
  readonly tasks = new WaitList();

  constructor(handle: number, wants: ServiceWants) {
    super(RANK.service);
    this.handle = handle;
    this.wants = wants;
  }

  /** Whether its tasks are on the ingress network. */
  get usesIngress(): boolean {
    return this.wants.ports.some((port) => !port.host);
  }
}

/** A service's allocation. */
export type ServiceGrant = {
  readonly vips: readonly AddressOn[];
  readonly published: readonly number[];
};

export class ServiceTable {
  readonly #agenda: Agenda;
  readonly #networks: NetworkTable;
  readonly #ports = new PortTable();
  readonly #services = new Map<number, ServiceEntry>();
  /** For each published port, the services that wait for it. */
  readonly #portLists = new Map<PortKey, WaitList>();
  /** The fixed virtual IPs in use. Their networks reserve them, so they come from no pool. */
  readonly #fixed = new Set<string>();

  constructor(agenda: Agenda, networks: NetworkTable) {
    this.#agenda = agenda;
    this.#networks = networks;
  }

  pools(): NamedPool[] {
    return this.#ports.pools();
  }

  get(handle: number): ServiceEntry | undefined {
    return this.#services.get(handle);
  }

  /** Adds a service that has the given addresses and ports already. */
  add(
    handle: number,
    wants: ServiceWants,
    has: { readonly vips: readonly AddressOn[]; readonly ports: readonly PublishedPort[] },
  ): void {
    assert.ok(!this.#services.has(handle), `service ${handle} already exists`);
    const service = new ServiceEntry(handle, wants);
    this.#services.set(handle, service);
    for (const { network: networkHandle, address } of has.vips) {
      const network = this.#networks.get(networkHandle);
      if (network === undefined || service.vips.has(network)) continue;
      const isFixed = fixedOn(network, wants) === address;
      service.vips.set(
        network,
        isFixed ? this.#takeFixed(address) : this.#networks.hold(network, address),
      );
    }
    service.heldPorts = distinctPorts(has.ports);
    for (const port of service.heldPorts) {
      if (this.#ports.hold(portKey(port.protocol, port.published), wants.name)) continue;
      this.#agenda.notices.push(`port ${port.published} is published by more than one service`);
    }
    this.#agenda.wake(service);
  }

  /** Replaces the service's requirements. */
  change(service: ServiceEntry, wants: ServiceWants): void {
    service.wants = wants;
    service.allocated = false;
    this.#agenda.wake(service);
  }

  /** Frees the service's allocation. */
  remove(service: ServiceEntry): void {
    service.leave();
    this.#services.delete(service.handle);
    for (const holding of service.vips.values()) {
      holding.held?.space.remember(service.wants.name, holding.held);
      this.#release(holding);
    }
    for (const port of service.heldPorts) this.#releasePort(port);
    this.#agenda.wakeAll(service.tasks.drain());
  }

  /** Drops the virtual IPs on a removed network. */
  networkGone(network: NetworkEntry): void {
    for (const service of this.#services.values()) {
      const holding = service.vips.get(network);
      if (holding === undefined) continue;
      this.#fixed.delete(holding.text);
      service.vips.delete(network);
      this.change(service, service.wants);
    }
  }

  /** The ingress network, if the service is on it but no longer needs it. */
  ingressLeftBy(service: ServiceEntry): NetworkEntry | undefined {
    const { ingress } = this.#networks;
    const isOn = ingress !== undefined && service.vips.has(ingress);
    return isOn && !service.usesIngress ? ingress : undefined;
  }

  /** Tries to allocate the service. On failure it waits, and the reason is returned. */
  tryAllocate(service: ServiceEntry): ServiceGrant | string {
    const { wants } = service;
    const networks = this.#vipNetworks(service);
    if (typeof networks === 'string') return networks;
    for (const network of networks) {
      const problem = this.#waitForVip(service, network);
      if (problem !== '') return problem;
    }
    const plan = this.#ports.plan(wants.ports, service.heldPorts);
    if (!plan.ok) {
      service.join(this.#portList(plan.key));
      return plan.text;
    }
    service.allocated = true;
    const published = this.#takePorts(service, plan.published);
    this.#takeVips(service, networks);
    this.#agenda.wakeAll(service.tasks.drain());
    const vips = [...service.vips].map(([network, { text }]) => ({
      network: network.handle,
      address: text,
    }));
    return { vips, published };
  }

  /** The networks on which the service needs an address, or the reason why it must wait. */
  #vipNetworks(service: ServiceEntry): readonly NetworkEntry[] | string {
    const networks = new Set<NetworkEntry>();
    if (service.usesIngress) {
      if (this.#networks.ingress === undefined) {
        this.#networks.ingressQueue.join(service);
        return 'ingress network is missing';
      }
      networks.add(this.#networks.ingress);
    }
    for (const handle of service.wants.wantsVips ? service.wants.networks : []) {
      const network = this.#networks.get(handle);
      if (network !== undefined) networks.add(network);
    }
    return [...networks];
  }

  /**
   * The service's fixed address on the network, if it is free. Otherwise the service gets any address, which lets two
   * services swap theirs.
   */
  #availableFixed(service: ServiceEntry, network: NetworkEntry): string | undefined {
    const address = fixedOn(network, service.wants);
    if (address === undefined) return undefined;
    return !this.#fixed.has(address) || service.vips.get(network)?.text === address
      ? address
      : undefined;
  }

  #keepsVip(service: ServiceEntry, network: NetworkEntry): boolean {
    const text = service.vips.get(network)?.text;
    const fixed = this.#availableFixed(service, network);
    return text !== undefined && (fixed === undefined ? !this.#fixed.has(text) : text === fixed);
  }

  #takeFixed(address: string): Holding {
    this.#fixed.add(address);
    return { text: address, held: undefined };
  }

  #release({ text, held }: Holding): void {
    if (held !== undefined) return held.space.release(held);
    if (!this.#fixed.delete(text)) return;
    for (const other of this.#services.values()) {
      if (other.wants.fixedVips.some(({ address }) => address === text)) this.#agenda.wake(other);
    }
  }

  #waitForVip(service: ServiceEntry, network: NetworkEntry): string {
    if (this.#keepsVip(service, network)) return '';
    if (network.grant === undefined) {
      network.queue.join(service);
      return network.describePending();
    }
    const [space] = network.spaces;
    if (space === undefined || space.hasFree) return '';
    if (this.#availableFixed(service, network) !== undefined) return '';
    space.queue.join(service);
    return `could not find an available IP while allocating VIP: ${space.describeFull()}`;
  }

  #takeVips(service: ServiceEntry, networks: readonly NetworkEntry[]): void {
    for (const [network, holding] of service.vips) {
      if (networks.includes(network) && this.#keepsVip(service, network)) continue;
      service.vips.delete(network);
      this.#release(holding);
    }
    for (const network of networks) {
      const [space] = network.spaces;
      if (space === undefined || service.vips.has(network)) continue;
      const fixed = this.#availableFixed(service, network);
      service.vips.set(
        network,
        fixed === undefined ? holdingOf(space.takeFor(service.wants.name)) : this.#takeFixed(fixed),
      );
    }
  }

  #takePorts(service: ServiceEntry, plan: readonly number[]): readonly number[] {
    const before = service.heldPorts;
    const mine = new Set(before.map((port) => portKey(port.protocol, port.published)));
    const { ports, name } = service.wants;
    const published = this.#ports.commit(ports, plan, { mine, owner: name });
    service.heldPorts = distinctPorts(
      ports.map((port, i) => ({ ...port, published: published[i] ?? 0 })),
    );
    const after = new Set(service.heldPorts.map((port) => portKey(port.protocol, port.published)));
    for (const port of before) {
      if (!after.has(portKey(port.protocol, port.published))) this.#releasePort(port);
    }
    return published;
  }

  #releasePort(port: PublishedPort): void {
    const key = portKey(port.protocol, port.published);
    if (!this.#ports.release(key)) return;
    for (const wanted of [key, dynamicKeyOf(key)]) {
      const list = wanted === undefined ? undefined : this.#portLists.get(wanted);
      if (list === undefined || wanted === undefined) continue;
      // Retry all waiters, so that those that still fail report the new owner.
      this.#agenda.singles.push({ isFree: () => true, list });
    }
  }

  #portList(key: PortKey): WaitList {
    let list = this.#portLists.get(key);
    if (list === undefined) {
      list = new WaitList();
      this.#portLists.set(key, list);
    }
    return list;
  }
}

const fixedOn = ({ handle }: NetworkEntry, { fixedVips }: ServiceWants): string | undefined =>
  fixedVips.find(({ network }) => network === handle)?.address;

/** Ports in ingress mode that have a number, each number once. */
function distinctPorts(ports: readonly PublishedPort[]): PublishedPort[] {
  const seen = new Set<PortKey>();
  return ports.filter((port) => {
    const key = portKey(port.protocol, port.published);
    const isNumbered = !port.host && port.published !== 0 && isPossible(port);
    if (!isNumbered || seen.has(key)) return false;
    seen.add(key);
    return true;
  });
}
