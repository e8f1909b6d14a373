/**
 * A task's networks on an engine that is not in swarm mode. The host network and the engine's predefined networks
 * are used directly. Each cluster network is a local bridge with the network's subnet and the task's address; a
 * tunnel connects it to other hosts. The ingress network is ignored.
 */
import type Docker from 'dockerode';
import { containerLabelsOf, hostSetting } from '../../model/tasks/host-access.ts';
import { addressesIn, isPredefined, namesIn } from '../../model/networks/named-places.ts';
import { macOf } from '../../model/networks/tunnels.ts';
import type { NetworkAttachment, Task } from '../../wire/gen/objects.ts';
import { LABELS } from '../../model/labels/table.ts';

export const NETWORK_LABEL = LABELS.networkId.key;
/** Which DNS server the bridge's containers use: `mesh`, or the engine's if the label is absent. */
export const NAMES_LABEL = LABELS.networkNames.key;

export type NetworkSettings = {
  /** The container's network mode: a network's name, or the engine's default. */
  readonly mode: string;
  /** Attachments to Skein's bridges; the first one is the network of `mode`. */
  readonly bridges: readonly NetworkAttachment[];
};

export function networkSettings(task: Task): NetworkSettings {
  // A task that joins another one's network has none of its own either.
  if (hostSetting(containerLabelsOf(task.spec), 'network') !== '')
    return { mode: 'none', bridges: [] };
  const usable = task.networks.filter(({ network }) => network?.spec.ingress === false);
  const predefined = usable.find(isPredefined);
  if (predefined !== undefined) {
    // A predefined network cannot be combined with others.
    const name = predefined.network?.spec.annotations.name ?? 'default';
    return { mode: name, bridges: [] };
  }
  const [first] = usable;
  if (first === undefined) return { mode: 'default', bridges: [] };
  return { mode: bridgeName(first), bridges: usable };
}

/** From API 1.44 (Docker 25), the call that creates a container accepts several networks. */
const API_WITH_SEVERAL_ENDPOINTS = 44;

/**
 * Splits the task's bridges into those that the create call names and those that are connected afterwards.
 * Docker 28 ignores the MAC address in a connect call and picks a random one, which other hosts cannot
 * reach. Engines that need the connect call derive the right MAC address from the IP address.
 *
 * @param api the minor number of the API version
 */
export function bridgesByCall(
  task: Task,
  api: number,
): Record<'create' | 'connect', readonly NetworkAttachment[]> {
  const { bridges } = networkSettings(task);
  const count = api >= API_WITH_SEVERAL_ENDPOINTS ? bridges.length : 1;
  return { create: bridges.slice(0, count), connect: bridges.slice(count) };
}

/** The endpoints in the call that creates the task's container. */
export function networkingConfig(
  task: Task,
  api: number,
): Pick<Docker.ContainerCreateOptions, 'NetworkingConfig'> {
  const endpoints = bridgesByCall(task, api).create.map(
    (attachment) => [bridgeName(attachment), endpointSettings(task, attachment)] as const,
  );
  if (endpoints.length === 0) return {};
  return { NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) } };
}

/** The name of a cluster network's bridge on this engine. */
export function bridgeName({ network }: NetworkAttachment): string {
  return `skein-${network?.id ?? ''}`;
}

/** The task's aliases and addresses on a network. */
export function endpointSettings(
  task: Task,
  attachment: NetworkAttachment,
): Docker.EndpointSettings {
  const addresses = addressesIn(attachment);
  const ipv4 = addresses.find((address) => address.includes('.'));
  const ipv6 = addresses.find((address) => address.includes(':'));
  return {
    Aliases: [...namesIn(task, attachment)],
    // Other hosts derive the MAC address from the IP address.
    ...(ipv4 !== undefined && { MacAddress: macOf(ipv4) }),
    IPAMConfig: {
      ...(ipv4 !== undefined && { IPv4Address: ipv4 }),
      ...(ipv6 !== undefined && { IPv6Address: ipv6 }),
    },
  };
}

/** The options for creating a network's bridge. The caller adds the driver options. */
export function bridgeSettings(
  attachment: NetworkAttachment,
  hasNames: boolean,
): Docker.NetworkCreateOptions {
  const { network } = attachment;
  const configs = (network?.ipam?.configs ?? []).filter(
    ({ subnet }) => network?.spec.ipv6Enabled === true || !subnet.includes(':'),
  );
  return {
    Name: bridgeName(attachment),
    Driver: 'bridge',
    CheckDuplicate: true,
    Internal: network?.spec.internal ?? false,
    EnableIPv6: network?.spec.ipv6Enabled ?? false,
    Labels: { [NETWORK_LABEL]: network?.id ?? '', ...(hasNames && { [NAMES_LABEL]: 'mesh' }) },
    IPAM: {
      Config: configs.map(({ subnet, gateway, range }) => ({
        Subnet: subnet,
        ...(gateway !== '' && { Gateway: gateway.split('/')[0] ?? '' }),
        ...(range !== '' && { IPRange: range }),
      })),
    },
  };
}
