/** Makes Compose's `ipv4_address` the service's virtual IP (MNG73). */
import { contains, parseAddress, parseSubnet } from '../../../model/addresses.ts';
import {
  FIXED_ADDRESSES_LABEL,
  fixedAddressesOf,
  reservationOf,
  reservedIn,
} from '../../../model/networks/fixed-addresses.ts';
import type { Network, Service } from '../../../wire/gen/objects.ts';
import {
  EndpointSpecResolutionMode,
  type NetworkSpec,
  type ServiceSpec,
} from '../../../wire/gen/specs.ts';
import type { IPAMConfig } from '../../../wire/gen/types.ts';
import { type Draft, nameOf } from '../draft.ts';

const writtenFor = ({ annotations }: ServiceSpec, { desired }: Draft): readonly string[] =>
  desired.composeOnly?.[annotations.name]?.addresses ?? [];

export function withFixedAddresses(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const addresses = writtenFor(spec, draft);
  if (addresses.length === 0) return spec;
  const labels = { [FIXED_ADDRESSES_LABEL]: addresses.join(), ...spec.annotations.labels };
  return { ...spec, annotations: { ...spec.annotations, labels } };
}

function withReserved(
  spec: NetworkSpec,
  reservedOf: (config: IPAMConfig) => Iterable<readonly [string, string]>,
): NetworkSpec {
  if (spec.ipam === undefined) return spec;
  const configs = spec.ipam.configs.map((config) => ({
    ...config,
    reserved: Object.fromEntries(reservedOf(config)),
  }));
  return { ...spec, ipam: { ...spec.ipam, configs } };
}

/** For a new network. A limited deploy also reserves the addresses of the services that it leaves out. */
export function withReservations(spec: NetworkSpec, { desired }: Draft): NetworkSpec {
  const written = Object.values(desired.composeOnly ?? {}).flatMap(({ addresses }) => addresses);
  return withReserved(spec, (config) => {
    const subnet = parseSubnet(config.subnet);
    const inside = written.filter((text) => {
      const address = parseAddress(text);
      return subnet && address && contains(subnet, address) && text !== config.gateway;
    });
    const added = inside.map((address) => [reservationOf(address), address] as const);
    return [...Object.entries(config.reserved), ...added];
  });
}

export const withoutReservations = (spec: NetworkSpec): NetworkSpec =>
  withReserved(spec, ({ reserved }) =>
    Object.entries(reserved).filter(([name, address]) => name !== reservationOf(address)),
  );

/** @param services all of the cluster, as they are after the deploy */
export function lostAddressWarnings(
  draft: Draft,
  networks: readonly Network[],
  services: readonly Service[],
): readonly string[] {
  const own = draft.owned(services);
  const claims = Map.groupBy(
    own.flatMap(({ spec }) => fixedAddressesOf(spec)),
    (address) => address,
  );
  const causeOf = (spec: ServiceSpec, address: string): string | undefined => {
    if (!fixedAddressesOf(spec).includes(address)) return "the service has Swarm's defaults";
    if (spec.endpoint?.mode === EndpointSpecResolutionMode.DNSRR)
      return 'a service with endpoint_mode dnsrr has no virtual IP';
    if (claims.get(address)?.length !== 1) return 'another service has the same address';
    const attached = networks.filter(({ id }) =>
      spec.task.networks.some(({ target }) => target === id),
    );
    return attached.some((network) => reservedIn(network.spec, address) !== undefined)
      ? undefined
      : 'its network was created without that address; to create one with it, give the network a new name and subnet';
  };
  const lost = own.flatMap((service) =>
    writtenFor(service.spec, draft).flatMap((address) => {
      const cause = causeOf(service.spec, address);
      return cause === undefined ? [] : { cause, name: nameOf(service) };
    }),
  );
  return Array.from(
    Map.groupBy(lost, ({ cause }) => cause),
    ([cause, found]) =>
      `"ipv4_address" is ignored (${[...new Set(found.map(({ name }) => name))].join(', ')}): ${cause}`,
  );
}
