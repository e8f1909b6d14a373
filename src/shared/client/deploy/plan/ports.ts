/** Which published ports a service holds before and after an update. */
import { heldPorts, holderKey, portKey } from '../../../model/checks/conflict-checks.ts';
import type { Service } from '../../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { PortConfig } from '../../../wire/gen/types.ts';

/** A port without a number keeps its allocated one while this stays the same (AL26). */
const identityOf = ({ name, protocol, targetPort, publishMode }: PortConfig): string =>
  `${protocol} ${targetPort} ${publishMode} ${name}`;

/** The allocated ports that were not named in the spec. */
function dynamicPorts({ spec, endpoint }: Service): readonly PortConfig[] {
  const named = new Set((spec.endpoint?.ports ?? []).map(portKey));
  return (endpoint?.ports ?? []).filter((port) => !named.has(portKey(port)));
}

const unnumberedIn = (spec: ServiceSpec): ReadonlySet<string> =>
  new Set((spec.endpoint?.ports ?? []).filter((port) => port.publishedPort === 0).map(identityOf));

/** The ports that the allocator chose and that the service keeps under the new spec. */
export function portsAfter(service: Service, spec: ServiceSpec): readonly PortConfig[] {
  const kept = unnumberedIn(spec);
  return dynamicPorts(service).filter((port) => kept.has(identityOf(port)));
}

/** Whether the service would keep one of these ports because the new spec has it without a number. */
export function keepsAny(service: Service, spec: ServiceSpec, keys: ReadonlySet<string>): boolean {
  const kept = unnumberedIn(spec);
  return heldPorts(service).some((port) => keys.has(holderKey(port)) && kept.has(identityOf(port)));
}

/** The stored spec without the ports that have these `holderKey`s, whether it names them or got them allocated. */
export function withoutPorts(service: Service, keys: ReadonlySet<string>): ServiceSpec {
  const { spec } = service;
  if (spec.endpoint === undefined) return spec;
  const dynamic = dynamicPorts(service).filter((port) => keys.has(holderKey(port)));
  const identities = new Set(dynamic.map(identityOf));
  const ports = spec.endpoint.ports.filter((port) =>
    port.publishedPort === 0 ? !identities.has(identityOf(port)) : !keys.has(holderKey(port)),
  );
  return { ...spec, endpoint: { ...spec.endpoint, ports } };
}

/** The items by the `holderKey` of each port that their service holds. */
export function holdersOf<T>(
  items: readonly T[],
  serviceOf: (item: T) => Service | undefined,
): (key: string) => readonly T[] {
  const holders = new Map<string, T[]>();
  for (const item of items) {
    const service = serviceOf(item);
    if (service === undefined) continue;
    for (const key of new Set(heldPorts(service).map(holderKey))) {
      holders.getOrInsert(key, []).push(item);
    }
  }
  return (key) => holders.get(key) ?? [];
}
