/** Which services find which others through the Docker socket, which shows the containers of one node (MNG62). */
import { concurrencyOf } from '../../../model/data/data-sharing.ts';
import { mountsSocket } from '../../../model/tasks/docker-socket.ts';
import { exposedPortsOf } from './file-labels.ts';
import { EXPOSE_LABEL } from '../../../model/networks/named-places.ts';
import { serviceKey } from '../../../model/stack-names.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { DOCKER_LABEL } from '../../../stack/labels.ts';
import type { ContainerSpec, ServiceSpec } from '../../../wire/gen/specs.ts';
import { PortConfigProtocol } from '../../../wire/gen/types.ts';
import type { Draft } from '../draft.ts';

type Program = {
  /** Matches the image's name, without its tag. */
  readonly image: RegExp;
  readonly serves: (container: ContainerSpec) => boolean;
};

const byLabel =
  (pattern: RegExp): Program['serves'] =>
  ({ labels }) =>
    Object.entries(labels).some(([key, value]) => pattern.test(key) && value !== 'false');

const TRAEFIK: Program = {
  image: /(?:^|\/)traefik$/,
  serves: (container) =>
    container.labels['traefik.enable'] !== 'false' && byLabel(/^traefik\./i)(container),
};

const PROXIES: readonly Program[] = [
  TRAEFIK,
  {
    image: /(?:nginx-proxy|docker-gen|acme-companion|nginx-proxy-companion)$/,
    serves: ({ env }) => env.some((each) => /^VIRTUAL_HOST(?:_MULTIPORTS)?=./s.test(each)),
  },
  { image: /caddy[^/]*$/, serves: byLabel(/^caddy(?:_\d+)?(?:\.|$)/) },
];

const PROGRAMS: readonly Program[] = [
  ...PROXIES,
  { image: /ofelia$/, serves: byLabel(/^ofelia\./) },
  { image: /autoheal$/, serves: byLabel(/^autoheal$/) },
  { image: /watchtower$/, serves: byLabel(/^com\.centurylinklabs\.watchtower\./) },
  { image: /volume-backup$/, serves: byLabel(/^docker-volume-backup\./) },
];

/** Its other readers name it in a file of settings, which the plan cannot see. */
const SOCKET_PROXY = /socket-?proxy$/;
const SWARM =
  /providers[._](?:swarm|docker[._]swarmmode(?!=false))|swarm[-_]?mode=(?:true|1)|MODE=swarm/i;

const imageOf = (spec: ServiceSpec): string =>
  containerOf(spec)
    .image.replace(/@.*/s, '')
    .replace(/:[^/]*$/, '');

const programOf = (spec: ServiceSpec): Program | undefined =>
  PROGRAMS.find(({ image }) => image.test(imageOf(spec)));

function settingsOf(spec: ServiceSpec): string {
  const { command, args, env } = containerOf(spec);
  return [...command, ...args, ...env].join(' ');
}

const stackOf = ({ annotations }: ServiceSpec): string => annotations.labels[DOCKER_LABEL] ?? '';

function callsSocketOf(spec: ServiceSpec, proxy: ServiceSpec): boolean {
  if (stackOf(spec) !== stackOf(proxy) || mountsSocket(spec.task)) return false;
  const hosts = new Set(
    Array.from(
      settingsOf(spec).matchAll(/tcp:\/\/([\w.-]+)|\/\/([\w.-]+):2375\b/g),
      ([, tcp, other]) => tcp ?? other,
    ),
  );
  const names = [proxy.annotations.name, ...proxy.task.networks.flatMap(({ aliases }) => aliases)];
  return (
    names.some((name) => hosts.has(name)) ||
    (hosts.size === 0 && programOf(spec) === TRAEFIK && SOCKET_PROXY.test(imageOf(proxy)))
  );
}

export type SocketReader = {
  /** The service that mounts the socket. */
  readonly owner: ServiceSpec;
  /** The owner, or a service that calls the socket through it. */
  readonly reader: ServiceSpec;
  /** Whether the labels or variables of a service ask this reader to serve it. */
  readonly serves: (spec: ServiceSpec) => boolean;
  /** It is known to ignore every other container. */
  readonly isProxy: boolean;
};

/** Leaves out global services, and programs that ask for the swarm's services. */
export function socketReaders(specs: readonly ServiceSpec[]): readonly SocketReader[] {
  const pairs = specs
    .filter((spec) => mountsSocket(spec.task))
    .flatMap((owner) => {
      const callers = specs.filter((spec) => callsSocketOf(spec, owner));
      const readers = callers.length > 0 && programOf(owner) === undefined ? callers : [owner];
      return readers.map((reader) => ({ owner, reader }));
    });
  const known = new Set(pairs.map(({ reader }) => programOf(reader)));
  return pairs
    .filter(({ owner, reader }) => concurrencyOf(owner) + concurrencyOf(reader) < Infinity)
    .filter(({ reader }) => !SWARM.test(settingsOf(reader)))
    .map(({ owner, reader }) => {
      const own = programOf(reader);
      // An image that the project builds may be any program that is not there otherwise.
      const isServer = (reader.endpoint?.ports ?? []).some(({ targetPort }) =>
        [80, 443].includes(targetPort),
      );
      const programs = own ? [own] : PROGRAMS.filter((each) => isServer && !known.has(each));
      const serves = (spec: ServiceSpec): boolean =>
        spec.annotations.name !== reader.annotations.name &&
        programs.some((each) => each.serves(containerOf(spec)));
      return { owner, reader, serves, isProxy: PROXIES.some((each) => each === own) };
    });
}

const NETWORK_LABEL = 'traefik.docker.network';

/**
 * The engine has other names for networks than the file, so Traefik does not find the one in its own settings, and
 * would pick any of a site's networks. The node translates this label (JOIN3).
 */
export function withProxyNetwork(spec: ServiceSpec, { desired, current }: Draft): ServiceSpec {
  const container = containerOf(spec);
  const networks = spec.task.networks.map(({ target }) => target);
  if (networks.length < 2 || NETWORK_LABEL in container.labels || !TRAEFIK.serves(container))
    return spec;
  // The stored specs of a limited deploy's other services name networks by ID.
  const nameOfNetwork = (target: string): string =>
    current.networks.find(({ id }) => id === target)?.spec.annotations.name ?? target;
  const files = [...desired.services, ...(desired.selection?.others ?? [])];
  const [proxy] = socketReaders(files).filter(({ serves }) => serves(spec));
  const named = /providers[._]docker[._]network=(\S+)/i.exec(
    proxy ? settingsOf(proxy.reader) : '',
  )?.[1];
  const isReached = (name: string): boolean =>
    proxy === undefined
      ? desired.networks.every(({ annotations }) => annotations.name !== name)
      : proxy.reader.task.networks.some(({ target }) => nameOfNetwork(target) === name);
  const network = networks.find((name) => name === named) ?? networks.find(isReached);
  if (network === undefined) return spec;
  return withContainer(spec, { labels: { ...container.labels, [NETWORK_LABEL]: network } });
}

/**
 * What a proxy reads from a container of Compose (MNG65): the exposed ports give a site's default port, and Traefik
 * joins replicas by their project and service.
 */
export function withProxyDefaults(spec: ServiceSpec, draft: Draft): ServiceSpec {
  const container = containerOf(spec);
  if (!PROXIES.some(({ serves }) => serves(container))) return spec;
  const published = (spec.endpoint?.ports ?? []).flatMap(({ protocol, targetPort }) =>
    protocol === PortConfigProtocol.TCP ? String(targetPort) : [],
  );
  const ports = [...new Set([...exposedPortsOf(spec, draft), ...published])].join(',');
  const labels = {
    'com.docker.compose.project': draft.desired.owner.value,
    'com.docker.compose.service': serviceKey(spec.annotations, spec.task.networks),
    ...(ports !== '' && { [EXPOSE_LABEL]: ports }),
  };
  return withContainer(spec, { labels: { ...labels, ...container.labels } });
}
