/**
 * Node facts: what a node reports about itself beyond SwarmKit's description, such as its version,
 * its mesh port or a full disk.
 *
 * SwarmKit's `NodeDescription` has no fields for these, and Skein adds none, because a Docker
 * Engine can be the leader and keeps only the fields that it knows. Every leader stores the list of
 * engine plugins, so a fact travels there as a made-up plugin: `type` says which fact it is, and
 * `name` holds its value. A fact with several values has several entries. The real plugins
 * (`Volume`, `Network`, `Log`) are in the same list, and `node inspect` shows all of them. The
 * network abilities of a node, such as encryption, are facts too. Those that a placement
 * constraint needs are engine labels instead, in ../labels/nodes.ts.
 *
 * The executor, the mesh and the agent each add their facts. The agent collects the description
 * every 20 seconds, or when a part asks it to, and opens its session again if it has changed. The
 * leader then stores it in the node, so every manager and client can read it and a new leader has
 * nothing to ask. Each change costs a raft write, so a fact holds a level, such as `low`, and not
 * a measurement.
 *
 * A node also times its own faults. When its Docker Engine stops answering, it reports `engineDown`
 * and the runtime `none`, so that new containers go elsewhere. After a grace period it
 * reports `engineLost`, and the leader may replace its tasks. An election thus resets no timer.
 *
 * A fault ends when its fact is absent. But a fact is also absent from a Docker Engine, which is
 * recognised by having no `Runtime`, and from a version that does not know it. A node that is down
 * keeps its last facts, which may be out of date.
 */
import type { Node } from '../../wire/gen/objects.ts';

/** Every fact's plugin type, with a comment on its value. Types are stored: never change one. */
export const FACTS = {
  /** The version of Skein. */
  version: 'Skein',
  /** An executor: `docker`, `process` or `simulated`. A node that can run no task has `none`. */
  runtime: 'Runtime',
  /** The ID of the host whose ports the node's tasks use. Two workers of one Docker Engine report the same. */
  host: 'Host',

  // What the node can do for tasks.
  /** One `MountAbility` in each entry. */
  mounts: 'Mounts',
  /** `store`: the node can fetch stored images. */
  images: 'Images',
  /** The files below /dev. Every node that supports host access reports this. */
  devices: 'Devices',
  /** A device driver of the engine, and the IDs of its devices. */
  deviceDriver: 'DeviceDriver',
  /** The CPUs that a container can be pinned to. */
  cpus: 'CPUs',
  /** `remapped`: the engine runs with `--userns-remap`. */
  userNamespace: 'UserNamespace',
  /** A kind of host access that the node refuses. */
  refuses: 'Refuses',

  // Its networking.
  /** The port, or `HOST:PORT`, where the node's mesh accepts connections from other nodes. */
  mesh: 'Mesh',
  /** How the node can carry networks to other hosts: `vxlan`, and `wireguard` if it can encrypt them. */
  tunnel: 'Tunnel',
  /** The node's public key. */
  wireGuardKey: 'WireGuardKey',
  /** `nftables` if the node serves virtual IPs. */
  virtualIp: 'VirtualIP',
  /** The node passes a client's address on. `public`, or `local` if it publishes ports only on loopback or not at all. */
  clientAddress: 'ClientAddress',
  /** An address of the host. Any of them may be the source of its packets. */
  hostAddress: 'HostAddress',
  /** A public address of the host. */
  publicAddress: 'PublicAddress',
  /** An IPv4 subnet of the host. */
  hostNetwork: 'HostNetwork',
  /** The smallest MTU of the host's default route and its routes to the cluster. */
  hostMtu: 'HostMTU',
  /** The default address of published ports, from the engine's `default-network-opts`. */
  hostBinding: 'HostBinding',
  /** The engine's `ip`, which applies only to the network `bridge`. */
  bridgeBinding: 'BridgeBinding',

  // Its faults. The value is the cause, unless the comment names another.
  /** The Docker Engine does not respond, and its grace period is running. */
  engineDown: 'EngineDown',
  /** That grace period is over. */
  engineLost: 'EngineLost',
  /** `disk`: the engine's disk has failed. Sent with one of the two above. */
  engineFault: 'EngineFault',
  /** The kind of a disk and its level, such as `docker full` or `docker low`. */
  disk: 'Disk',
  managerStopped: 'ManagerStopped',
  addressLost: 'AddressLost',
  trafficFault: 'TrafficFault',
  /** Some of the node's containers cannot use its DNS server. */
  resolverFault: 'ResolverFault',
  /** The host's firewall drops traffic within a network. Lists where that can happen, separated by commas. */
  forwardBlocked: 'ForwardBlocked',
  /** `missing`: the Docker Engine has lost its own firewall rules. */
  dockerFirewall: 'DockerFirewall',
  /** The node cannot write some of its nftables rules. */
  nftablesError: 'NftablesError',
  /** The node's own tasks cannot see a client's address. */
  clientAddressError: 'ClientAddressError',
  /** The ID of a network that the host routes elsewhere, and the cause. */
  misroutedNetwork: 'MisroutedNetwork',
} as const;

export type Fact = (typeof FACTS)[keyof typeof FACTS];

type Described = Pick<Node, 'description'> | undefined;

/** The first value of a fact. */
export const factOf = (node: Described, fact: Fact): string | undefined =>
  node?.description?.engine?.plugins.find(({ type }) => type === fact)?.name;

export const factsOf = (node: Described, fact: Fact): string[] =>
  node?.description?.engine?.plugins.flatMap(({ type, name }) => (type === fact ? name : [])) ?? [];

/** @param value by default any */
export const hasFact = (node: Described, fact: Fact, value?: string): boolean =>
  node?.description?.engine?.plugins.some(
    ({ type, name }) => type === fact && (value === undefined || name === value),
  ) === true;
