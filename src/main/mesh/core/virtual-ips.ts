/** The virtual IPs of each network, with the edition in which each last changed. Pure. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { NetworkVirtualIps, VirtualIp } from '../../../shared/wire/gen/routes.ts';
import type { Change } from '../../store/transaction.ts';
import type { View } from '../../store/view.ts';

/** How many removals a network remembers for nodes that have not received them yet. */
const REMOVALS_MAX = 1000;

type NetworkEntry = {
  /** By service. A removed virtual IP has an empty address. */
  readonly services: Map<string, { readonly value: VirtualIp; readonly edition: number }>;
  edition: number;
  /** A node that has an older edition gets the complete list. */
  floor: number;
  removals: number;
};

export class VirtualIpEditions {
  readonly #nextEdition: () => number;
  readonly #networks = new Map<string, NetworkEntry>();
  /** By service, and there by network. */
  readonly #services = new Map<string, ReadonlyMap<string, VirtualIp>>();

  constructor(view: View, nextEdition: () => number) {
    this.#nextEdition = nextEdition;
    for (const service of view.services.all()) this.#setService(service.id, service);
  }

  commit(changes: readonly Change[]): void {
    for (const { kind, action, object } of changes) {
      if (kind === 'service') this.#setService(object.id, action === 'remove' ? undefined : object);
      else if (kind === 'network' && action === 'remove') this.#networks.delete(object.id);
    }
  }

  /** What changed after an edition; 0 for a node that does not know the network. */
  since(networkId: string, edition: number): readonly NetworkVirtualIps[] {
    const network = this.#networks.get(networkId);
    if (network === undefined || network.edition <= edition) return [];
    const complete = edition < network.floor;
    const services = [...network.services.values()]
      .filter((entry) => (complete ? entry.value.address !== '' : entry.edition > edition))
      .map(({ value }) => value);
    return [{ networkId, complete, services }];
  }

  #setService(serviceId: string, service: Service | undefined): void {
    const before = this.#services.get(serviceId) ?? new Map<string, VirtualIp>();
    const now = service === undefined ? new Map<string, VirtualIp>() : virtualIpsOf(service);
    if (now.size > 0) this.#services.set(serviceId, now);
    else this.#services.delete(serviceId);
    for (const [networkId, value] of now) {
      if (!deepEqual(before.get(networkId), value)) this.#set(networkId, value);
    }
    for (const networkId of before.keys()) {
      if (now.has(networkId) || !this.#networks.has(networkId)) continue;
      this.#set(networkId, { serviceId, name: '', address: '' });
    }
  }

  #set(networkId: string, value: VirtualIp): void {
    const edition = this.#nextEdition();
    const network = this.#networks.getOrInsertComputed(networkId, () => ({
      services: new Map(),
      edition,
      floor: edition,
      removals: 0,
    }));
    network.services.set(value.serviceId, { value, edition });
    network.edition = edition;
    if (value.address === '') network.removals += 1;
    if (network.removals <= REMOVALS_MAX) return;
    for (const [id, entry] of network.services) {
      if (entry.value.address === '') network.services.delete(id);
    }
    network.removals = 0;
    network.floor = edition;
  }
}

/** By network. IPv4 only. */
function virtualIpsOf({ id, spec, endpoint }: Service): ReadonlyMap<string, VirtualIp> {
  const { name } = spec.annotations;
  return new Map(
    (endpoint?.virtualIps ?? [])
      .filter(({ addr }) => addr.includes('.'))
      .map(({ networkId, addr }) => [
        networkId,
        { serviceId: id, name, address: addr.split('/')[0] ?? '' },
      ]),
  );
}
