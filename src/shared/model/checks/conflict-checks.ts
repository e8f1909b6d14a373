/**
 * Checks of a spec against the other objects of a cluster. The control API runs them on its store, and a plan
 * runs them on the cluster as it will be.
 */
import { deepEqual } from '../../kit/deep-equal.ts';
import { goQuote } from '../../kit/go-text.ts';
import type { Network, Service } from '../../wire/gen/objects.ts';
import type { NetworkSpec, ServiceSpec } from '../../wire/gen/specs.ts';
import { type IPAMOptions, type PortConfig, PortConfigPublishMode } from '../../wire/gen/types.ts';
import { formatSubnet, overlaps, parseSubnet, type Subnet } from '../addresses.ts';
import { circleText } from '../depends-on.ts';
import { DEFAULT_NETWORK_DRIVER, isIngressNetwork, networkDriver } from '../networks/networks.ts';
import { invalid, type Path, type Problem, type Problems } from './problem.ts';

const unimplemented = (path: Path, text: string): Problem => ({
  code: 'UNIMPLEMENTED',
  path,
  text,
});

/** What no update may change. */
export function* fixedFieldProblems(from: ServiceSpec, to: ServiceSpec): Problems {
  // Moving them to the task's spec, all at once, is allowed.
  if (to.networks.length > 0 && !deepEqual(from.networks, to.networks)) {
    yield unimplemented(['networks'], 'networks must be migrated to TaskSpec before being changed');
  }
  if (from.mode?.case !== to.mode?.case) {
    yield unimplemented(['mode'], 'service mode change is not allowed');
  }
  if (from.annotations.name !== to.annotations.name) {
    yield unimplemented(['annotations', 'name'], 'renaming services is not supported');
  }
}

export const portKey = (port: PortConfig): string => `${port.protocol}/${port.publishedPort}`;

export const isIngressPort = (port: PortConfig): boolean =>
  port.publishMode === PortConfigPublishMode.INGRESS;

const hasNumber = (port: PortConfig): boolean => port.publishedPort !== 0;

/** The ports whose number the spec names. */
export const requestedPorts = (spec: ServiceSpec): readonly PortConfig[] =>
  (spec.endpoint?.ports ?? []).filter(hasNumber);

/** The ports that a service holds, by its spec or by allocation. */
export const heldPorts = ({ spec, endpoint }: Service): readonly PortConfig[] => [
  ...requestedPorts(spec),
  ...(endpoint?.ports ?? []).filter(hasNumber),
];

/** The key under which a held port is indexed. */
export const holderKey = (port: PortConfig): string =>
  `${portKey(port)} ${isIngressPort(port) ? 'ingress' : 'host'}`;

/**
 * The index keys of the held ports that conflict with this one. Two services may publish one port in host
 * mode: their tasks are kept on different nodes.
 */
export const conflictingKeys = (port: PortConfig): readonly string[] =>
  (isIngressPort(port) ? ['ingress', 'host'] : ['ingress']).map(
    (mode) => `${portKey(port)} ${mode}`,
  );

/**
 * @param holders the services that hold a port under a `holderKey`
 * @param serviceId of the service that the spec is for; empty for a new one
 */
export function* portProblems(
  spec: ServiceSpec,
  serviceId: string,
  holders: (key: string) => readonly Service[],
): Problems {
  for (const port of requestedPorts(spec)) {
    for (const key of conflictingKeys(port)) {
      const holder = holders(key).find(({ id }) => id !== serviceId);
      if (holder === undefined) continue;
      const how = key.endsWith('ingress') ? 'an ingress port' : 'a host-published port';
      const who = `'${holder.spec.annotations.name}' (${holder.id})`;
      yield invalid(
        ['endpoint', 'ports'],
        `port '${port.publishedPort}' is already in use by service ${who} as ${how}`,
      );
    }
  }
}

/** Whether the service publishes a port on every node of the cluster. */
export const needsIngress = (spec: ServiceSpec): boolean =>
  (spec.endpoint?.ports ?? []).some(isIngressPort);

export type Networks = {
  readonly get: (id: string) => Network | undefined;
  readonly hasIngress: () => boolean;
};

/** A service may not name the ingress network, and needs one for its ingress ports. */
export function* ingressProblems(spec: ServiceSpec, networks: Networks): Problems {
  for (const { target } of [...spec.task.networks, ...spec.networks]) {
    const network = networks.get(target);
    if (network === undefined || !isIngressNetwork(network.spec)) continue;
    const name = goQuote(network.spec.annotations.name);
    yield invalid(
      ['task', 'networks'],
      `Service cannot be explicitly attached to the ingress network ${name}`,
    );
  }
  if (needsIngress(spec) && !networks.hasIngress()) {
    yield {
      code: 'FAILED_PRECONDITION',
      path: ['endpoint', 'ports'],
      text: 'service needs ingress network, but no ingress network is present',
    };
  }
}

export const circleProblem = (circle: readonly string[]): Problem =>
  invalid(['annotations', 'labels'], `circular dependency: ${circleText(circle)}`);

const subnetsOf = (ipam: IPAMOptions | undefined): readonly Subnet[] =>
  (ipam?.configs ?? []).flatMap(({ subnet }) => parseSubnet(subnet) ?? []);

/** A second ingress network, or shared addresses: the new network would never get any. */
export function* networkConflictProblems(spec: NetworkSpec, networks: Iterable<Network>): Problems {
  const requested = networkDriver(spec) === DEFAULT_NETWORK_DRIVER ? subnetsOf(spec.ipam) : [];
  if (requested.length === 0 && !isIngressNetwork(spec)) return;
  const others = [...networks];
  const ingress = isIngressNetwork(spec) && others.find((other) => isIngressNetwork(other.spec));
  if (ingress) {
    const text = `ingress network (${ingress.id}) is already present`;
    yield { code: 'ALREADY_EXISTS', path: ['ingress'], text };
  }
  for (const other of others) {
    if (networkDriver(other.spec) !== DEFAULT_NETWORK_DRIVER) continue;
    for (const taken of subnetsOf(other.ipam ?? other.spec.ipam)) {
      const subnet = requested.find((each) => overlaps(each, taken));
      if (subnet === undefined) continue;
      yield {
        code: 'FAILED_PRECONDITION',
        path: ['ipam'],
        text:
          `subnet ${formatSubnet(subnet)} overlaps with subnet ${formatSubnet(taken)} of network ` +
          other.spec.annotations.name,
      };
    }
  }
}
