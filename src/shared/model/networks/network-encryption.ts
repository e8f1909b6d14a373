/** Whether a new network is encrypted although its creator has not asked for it (CTL130). */
import type { Network, Node } from '../../wire/gen/objects.ts';
import type { ClusterSpec, NetworkSpec } from '../../wire/gen/specs.ts';
import { contains, parseAddress, parseSubnet } from '../addresses.ts';
import { ENCRYPT_NETWORKS_LABEL } from '../cluster-labels.ts';
import { tunnelAddress } from '../nodes/engines.ts';
import {
  DEFAULT_NETWORK_DRIVER,
  isEncrypted,
  isIngressNetwork,
  networkDriver,
} from './networks.ts';
import { LABELS } from '../labels/table.ts';

/** The driver option with which one network opts out. In Docker, even `encrypted=false` turns encryption on. */
const UNENCRYPTED_OPTION = LABELS.unencrypted.key;
/** The value of the option `encrypted` if the cluster has added it. */
const BY_DEFAULT = 'default';

/** 100.64.0.0/10 is used by VPNs such as Tailscale. */
const PRIVATE = [
  '10.0.0.0/8',
  '100.64.0.0/10',
  '127.0.0.0/8',
  '169.254.0.0/16',
  '172.16.0.0/12',
  '192.168.0.0/16',
].flatMap((text) => parseSubnet(text) ?? []);

/** Tunnels use only IPv4. */
export function isPublicIpv4(text = ''): boolean {
  const address = parseAddress(text);
  return address?.family === 4 && !PRIVATE.some((subnet) => contains(subnet, address));
}

export const hasPublicTunnels = (node: Node): boolean => isPublicIpv4(tunnelAddress(node));

/** `auto`, `always` or `never`. Undefined in a cluster that an older version or Docker has initialized. */
export const encryptionModeOf = (spec: ClusterSpec | undefined): string | undefined =>
  spec?.annotations.labels[ENCRYPT_NETWORKS_LABEL];

/** An overlay network that is not encrypted, and has not opted out. */
export const isPlainByOmission = (spec: NetworkSpec): boolean =>
  networkDriver(spec) === DEFAULT_NETWORK_DRIVER &&
  !isIngressNetwork(spec) &&
  !isEncrypted(spec) &&
  spec.driverConfig?.options[UNENCRYPTED_OPTION] !== 'true';

export const isEncryptedByDefault = ({ driverConfig }: NetworkSpec): boolean =>
  driverConfig?.options['encrypted'] === BY_DEFAULT;

/** Docker's own option, so that every kind of node either encrypts the network or keeps it on one host. */
export function withDefaultEncryption(spec: NetworkSpec): NetworkSpec {
  const options = { ...spec.driverConfig?.options, encrypted: BY_DEFAULT };
  return { ...spec, driverConfig: { ...spec.driverConfig, name: networkDriver(spec), options } };
}

export function encryptsNewNetworks(
  cluster: ClusterSpec | undefined,
  nodes: Iterable<Node>,
): boolean {
  const mode = encryptionModeOf(cluster) ?? 'never';
  return mode === 'auto' ? Iterator.from(nodes).some(hasPublicTunnels) : mode !== 'never';
}

/** Why no server may join at a public address (CTL140); undefined if it may. Under `always`, older networks are plain too. */
export function whyNoPublicJoin(
  cluster: ClusterSpec | undefined,
  networks: Iterable<Network>,
): string | undefined {
  const mode = encryptionModeOf(cluster) ?? 'never';
  const names = [...networks].flatMap(({ spec }) =>
    isPlainByOmission(spec) ? spec.annotations.name : [],
  );
  if (mode === 'never' || names.length === 0) return undefined;
  const first =
    mode === 'auto' ? 'Run "skein cluster update --encrypt-networks always", then give' : 'Give';
  return (
    `its address is public, and these networks are not encrypted: ${names.toSorted().join(', ')}. ` +
    `${first} each network another "name" in its Compose file, deploy, and remove the old one with "skein network rm" (docs/networking/networks.md)`
  );
}
