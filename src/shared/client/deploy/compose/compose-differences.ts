/** The ways in which a service will not run as under Docker Compose, for the plan (MNG3). */
import { DEFAULTS_LABEL, hasComposeDefaults } from '../../../model/compose-defaults.ts';
import { constraintTest } from '../../../model/placement/constraints.ts';
import { supervisesPartly } from '../../../model/services/container-supervision.ts';
import { fixedAddressesOf } from '../../../model/networks/fixed-addresses.ts';
import { isPeer, PEER_LABEL } from '../../../model/networks/peer-services.ts';
import { watchedPathOf } from '../../../model/data/host-watchers.ts';
import { hasHealthCheck } from '../../../model/readiness.ts';
import { containerOf } from '../../../spec/edit.ts';
import { DOCKER_LABEL, secretPrefixOf } from '../../../stack/labels.ts';
import { EndpointSpecResolutionMode, type ServiceSpec } from '../../../wire/gen/specs.ts';
import { PortConfigPublishMode } from '../../../wire/gen/types.ts';
import {
  announcesOwnAddress,
  expectsBridgeSubnet,
  isMonitored,
  isSentinel,
  setsAddresses,
  storesOwnAddress,
  trustsByName,
} from './expected-addresses.ts';
import { RESTART_DIFFERENCES } from './default-restart.ts';
import { losesClientAddress, losesIpv6Address } from './client-address.ts';
import { mayIgnore, needsDeviceOrSession } from './compose-mounts.ts';
import { type Draft, nameOf } from '../draft.ts';
import type { Transition } from '../order.ts';
import type { ComposeDifference } from '../steps.ts';
import { volumeSourcesOf } from '../../../model/data/data-groups.ts';
import { mayBeMissed, missesContainers } from './host-links.ts';

export type Difference = {
  /** What happens, and how to avoid it. It is the same for every service. */
  readonly text: string;
  readonly applies: (spec: ServiceSpec, draft: Draft) => boolean;
  /** It is true of most stacks, so its line names no services, and a stack gets it only once. */
  readonly isGeneral?: true;
};

const hasReplicas = ({ mode }: ServiceSpec): boolean =>
  mode?.case === 'global' || (mode?.case === 'replicated' && mode.value.replicas > 1n);

const hasVirtualIp = ({ endpoint, task }: ServiceSpec): boolean =>
  endpoint?.mode !== EndpointSpecResolutionMode.DNSRR &&
  // The host's network has no aliases, and no virtual IP.
  task.networks.some(({ aliases }) => aliases.length > 0);

/** By code. */
export const DIFFERENCES = {
  ...RESTART_DIFFERENCES,
  'source-address': {
    text: `a service connects from another address than its name resolves to; if one trusts another by name, add ${PEER_LABEL}=true to deploy.labels of both`,
    applies: (spec, draft) => hasVirtualIp(spec) && !isPeer(spec) && trustsByName(spec, draft),
  },
  'outgoing-address': {
    text: "a service's outgoing address is its node's, and changes when it moves; to keep it, add a constraint such as node.hostname == NAME",
    applies: (spec, { current }) =>
      hasComposeDefaults(spec.annotations) &&
      new Set(current.nodes.map(({ id, status }) => status.addr || id)).size > 1,
    isGeneral: true,
  },
  'client-address': {
    text: 'visitors of published ports can appear with a private address; use "mode: host", or fix the cause that "skein doctor --production" names',
    applies: losesClientAddress,
  },
  'ipv6-address': {
    text: 'visitors over IPv6 appear with a stand-in address in 240.0.0.0/5; to accept only IPv4, publish ports as "0.0.0.0:80:80"',
    applies: losesIpv6Address,
  },
  subnet: {
    text: "its settings name a subnet in 172.16.0.0/12, but containers get addresses from the cluster's pool, by default 10.80.0.0/13; allow that too",
    applies: expectsBridgeSubnet,
  },
  'swarm-defaults': {
    text: "Swarm's defaults apply, because the leader is a Docker Engine",
    applies: ({ annotations }) => !(DEFAULTS_LABEL in annotations.labels),
  },
  'unhealthy-replaced': {
    text: 'a task that listens on a port and keeps failing its health check is replaced; for a slow start, raise start_timeout (5m) under x-skein',
    applies: hasHealthCheck,
  },
  'waits-for-health': {
    text: "published ports skip a starting task while another is healthy, and always with Swarm's defaults; use mode: host to reach it",
    applies: (spec) =>
      hasHealthCheck(spec) &&
      (spec.endpoint?.ports ?? []).some(
        ({ publishMode }) => publishMode === PortConfigPublishMode.INGRESS,
      ),
  },
  'engine-checks': {
    text: "on a Docker Engine node, any unhealthy task is stopped, a task has no start_timeout, and its service's name leads to it only once it is healthy",
    applies: (spec, { current }) => hasHealthCheck(spec) && current.nodes.some(supervisesPartly),
  },
  'files-copied': {
    text: 'mounted project files are copies; an edit arrives with the next deploy, which replaces the containers',
    applies: (spec, { desired }) =>
      containerOf(spec).secrets.some(({ secretName }) =>
        secretName.startsWith(secretPrefixOf(desired.owner.value)),
      ),
  },
  'socket-one-node': {
    text: 'the Docker socket shows the containers of one node; give the services that must be seen the same constraint, such as node.hostname == NAME',
    applies: missesContainers,
  },
  'reader-elsewhere': {
    text: 'the proxy or tool that its labels address misses it on another node; give both the same constraint, such as node.hostname == NAME',
    applies: mayBeMissed,
  },
  'watches-one-node': {
    text: 'it watches one of the nodes, and leaves it only with its volumes or its group; to watch every node, set deploy.mode: global',
    applies: (spec, { current }) =>
      watchedPathOf(spec) !== undefined &&
      current.nodes.filter(constraintTest(spec.task.placement?.constraints ?? [])).length > 1,
  },
  'source-not-created': {
    text: 'a task does not start where a mounted path below /dev or /run/user is missing; to get an empty directory instead, set bind.create_host_path: true',
    applies: needsDeviceOrSession,
  },
  'shared-address': {
    text: "replicas share one address under the service's name; a client that must find each replica, as Prometheus does, needs the name tasks.SERVICE",
    applies: (spec) => hasReplicas(spec) && hasVirtualIp(spec),
  },
  'two-addresses': {
    text: `Sentinel counts a server and its virtual IP as two, which can break a second failover; add ${PEER_LABEL}=true to deploy.labels of each server`,
    applies: (spec, draft) => hasVirtualIp(spec) && !isPeer(spec) && isMonitored(spec, draft),
  },
  'announced-address': {
    text: "its image announces the container's address, so Sentinel counts it twice, which can break a second failover; set REDIS_REPLICA_IP (or VALKEY_REPLICA_IP) to the service's name",
    applies: (spec, draft) =>
      hasVirtualIp(spec) &&
      !hasReplicas(spec) &&
      announcesOwnAddress(spec) &&
      isMonitored(spec, draft),
  },
  'monitored-replicas': {
    text: 'Sentinel knows the replicas of one service by addresses that change; give each server its own service, or run SENTINEL RESET after scaling or updating it',
    applies: (spec, draft) => hasReplicas(spec) && isMonitored(spec, draft),
  },
  'saved-addresses': {
    text: 'after "stack rm" the servers get new addresses, and a Sentinel that saves its configuration keeps the old ones; give the servers an ipv4_address',
    applies: (spec, draft) =>
      containerOf(spec).mounts.length > 0 && isSentinel(spec, draft) && !setsAddresses(draft),
  },
  'stored-address': {
    text: 'a restarted container has a new address, but Redis Cluster keeps sending clients to the old one; in a cluster, add --cluster-announce-hostname SERVICE --cluster-preferred-endpoint-type hostname',
    applies: (spec, draft) => hasVirtualIp(spec) && storesOwnAddress(spec, draft),
  },
  'fixed-address': {
    text: 'ipv4_address is a virtual IP that others can connect to; the containers listen on, and connect from, other addresses',
    applies: (spec) => fixedAddressesOf(spec).length > 0,
  },
  'image-volumes': {
    text: 'volumes_from leaves out volumes that only an image declares; list those under "volumes" of the other service',
    applies: (spec) => volumeSourcesOf(spec).length > 0,
  },
  'files-read-only': {
    text: "a mounted file is read-only and not the user's own, except on a node of this version that runs as root on its Docker host",
    applies: (spec, draft) => mayIgnore(spec, draft, 'file'),
  },
  'tmpfs-options': {
    text: 'a Docker Engine node ignores the options of a tmpfs besides size and mode',
    applies: (spec, draft) => mayIgnore(spec, draft, 'tmpfs'),
  },
} as const satisfies Readonly<Record<string, Difference>>;

/** Those that the deploy brings about. One that was already true is not repeated. */
export function composeDifferences(
  draft: Draft,
  transitions: readonly Transition[],
): readonly ComposeDifference[] {
  if (draft.desired.owner.label !== DOCKER_LABEL) return [];
  const changing = transitions.filter(({ role }) => role === 'created' || role === 'updated');
  return Object.entries<Difference>(DIFFERENCES).flatMap(([code, difference]) => {
    const { text, applies, isGeneral } = difference;
    if (isGeneral && draft.owned(draft.current.services).some(({ spec }) => applies(spec, draft)))
      return [];
    const services = changing
      .filter(
        ({ before, after }) =>
          applies(after.spec, draft) && (before === undefined || !applies(before.spec, draft)),
      )
      .map(({ after }) => nameOf(after));
    return services.length === 0 ? [] : { code, services, text, ...(isGeneral && { isGeneral }) };
  });
}

/** Whether it follows from running in a cluster at all, whatever the services do. */
export const isTrueOfAnyCluster = ({ code, isGeneral }: ComposeDifference): boolean =>
  isGeneral === true || code === 'shared-address';

export function differenceLines(differences: readonly ComposeDifference[]): readonly string[] {
  const restarts = differences.filter(
    ({ code, isGeneral }) => isGeneral && code in RESTART_DIFFERENCES,
  );
  const others = differences
    .filter((each) => !restarts.includes(each))
    .map(({ isGeneral, services, text }) =>
      isGeneral ? `unlike Compose: ${text}` : `unlike Compose (${services.join(', ')}): ${text}`,
    );
  if (restarts.length === 0) return others;
  return [`unlike Compose: ${restarts.map(({ text }) => text).join('; ')}`, ...others];
}
