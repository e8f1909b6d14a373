/**
 * Redis Sentinel learns a master's address from its name, and a replica's from its connection. If the two differ, it
 * lists one server twice, and makes it a replica of itself. So a Sentinel resolves names to tasks (MNG75, MNG76).
 */
import {
  RESOLVE_LABEL,
  RESOLVE_TASKS,
  resolvesToTasks,
} from '../../../model/networks/named-places.ts';
import { serviceKey } from '../../../model/stack-names.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Draft } from '../draft.ts';
import { asWritten, commandLineOf, hasVirtualIp, settingsOf } from './expected-addresses.ts';
import { writtenAddresses } from './fixed-addresses.ts';

const SENTINEL_COMMAND = /(?:-server|\.conf)\b.*--sentinel(?![\w-])|-sentinel\s+\S+\.conf\b/s;
const SENTINEL_SETTING = /\bsentinel monitor\b|SENTINEL_QUORUM=/i;
/** `sentinel`, `redis_sentinel2` or `sentinel-a`, but not `sentinel-exporter`. */
const SENTINEL_NAME = /sentinel(?:[-_.]?\d+|[-_.][a-z])?$/i;
const SENTINEL_PORT = 26_379;
const REDIS = /redis|valkey/i;
const ANNOUNCES_NAMES = /announce[-_]hostnames\W+yes/i;
const ANNOUNCED = /(?:(?:replica|slave)-announce-ip|_REPLICA_IP)\W+([\w.-]+)/;
const COMMENTS = /^#.*/gm;

const textOf = (spec: ServiceSpec, draft: Draft): string =>
  settingsOf(spec, draft).join('\n').replaceAll(COMMENTS, '');

/** A limited deploy must decide as a whole one does. */
const servicesOf = ({ desired: { services, selection } }: Draft): readonly ServiceSpec[] => [
  ...services,
  ...(selection?.others ?? []),
  ...(selection?.pending ?? []),
];

/** The service's name in the file, and the last part of its image's name. */
const namesOf = (spec: ServiceSpec): readonly string[] => [
  serviceKey(spec.annotations, spec.task.networks),
  containerOf(spec).image.replaceAll(/^.*\/|[:@].*/g, ''),
];

const isRedis = (spec: ServiceSpec): boolean =>
  [...namesOf(spec), commandLineOf(spec)].some((text) => REDIS.test(text));

function isSentinel(spec: ServiceSpec, draft: Draft): boolean {
  if (SENTINEL_COMMAND.test(commandLineOf(spec))) return true;
  const ports = spec.endpoint?.ports ?? [];
  if (ports.length === 1 && ports[0]?.targetPort === SENTINEL_PORT) return true;
  const isNamed = namesOf(spec).some((name) => SENTINEL_NAME.test(name));
  // Other programs have that name too, but not a master and a replica beside them.
  if (isNamed && (isRedis(spec) || servicesOf(draft).filter(isRedis).length > 1)) return true;
  // An application may share a Sentinel's variables or files.
  return (isNamed || isRedis(spec)) && SENTINEL_SETTING.test(textOf(spec, draft));
}

const announcedBy = (server: ServiceSpec, draft: Draft): string | undefined =>
  ANNOUNCED.exec(textOf(server, draft))?.[1];

/** Such servers are known only by their virtual IPs, so their names must resolve to those. */
const announcesFixedAddresses = (draft: Draft): boolean =>
  servicesOf(draft).some((server) =>
    writtenAddresses(server, draft).some((address) => address === announcedBy(server, draft)),
  );

const setsLabel = (spec: ServiceSpec): boolean => RESOLVE_LABEL in containerOf(spec).labels;

const lacksDefault = (spec: ServiceSpec, draft: Draft): boolean =>
  !setsLabel(spec) &&
  spec.task.networks.some(({ aliases }) => aliases.length > 0) &&
  isSentinel(spec, draft) &&
  !announcesFixedAddresses(draft);

export function withSentinelDefault(spec: ServiceSpec, draft: Draft): ServiceSpec {
  if (!lacksDefault(spec, draft)) return spec;
  const labels = { ...containerOf(spec).labels, [RESOLVE_LABEL]: RESOLVE_TASKS };
  return withContainer(spec, { labels });
}

/** For comparing with the stored spec. Version 0.3 had no such default, and an unchanged file must restart nothing. */
export function withStoredResolution(
  spec: ServiceSpec,
  stored: ServiceSpec,
  draft: Draft,
): ServiceSpec {
  if (!setsLabel(spec) || setsLabel(stored) || setsLabel(asWritten(spec, draft))) return spec;
  const labels = Object.entries(containerOf(spec).labels).filter(([key]) => key !== RESOLVE_LABEL);
  return withContainer(spec, { labels: Object.fromEntries(labels) });
}

/** The servers whose name or fixed address is in a Sentinel's settings. If there is none, it may be any. */
function monitoredBy(sentinel: ServiceSpec, draft: Draft) {
  const words = new Set(textOf(sentinel, draft).match(/[\w.-]+/g));
  const servers = servicesOf(draft).filter(
    ({ annotations }) => annotations.name !== sentinel.annotations.name,
  );
  const byName = servers.filter((server) =>
    [containerOf(server).hostname, ...server.task.networks.flatMap(({ aliases }) => aliases)].some(
      (name) => words.has(name),
    ),
  );
  const fixed = servers.filter((server) => writtenAddresses(server, draft).length > 0);
  const byAddress = fixed.filter((server) =>
    writtenAddresses(server, draft).some((address) => words.has(address)),
  );
  if (byName.length + byAddress.length > 0) return { byName, byAddress };
  return { byName: servers, byAddress: fixed };
}

const knowsServersByName = (sentinel: ServiceSpec, draft: Draft): boolean =>
  ANNOUNCES_NAMES.test(textOf(sentinel, draft)) &&
  servicesOf(draft).some((server) => announcedBy(server, draft) !== undefined);

/** The servers that a Sentinel may list under both their fixed address and their own. */
function unannouncedServers(sentinel: ServiceSpec, draft: Draft): readonly ServiceSpec[] {
  const { byAddress } = monitoredBy(sentinel, draft);
  return byAddress.some((server) => announcedBy(server, draft) !== undefined) ? [] : byAddress;
}

/** @param spec as the deploy leaves it */
export function sentinelWarnings(spec: ServiceSpec, draft: Draft): readonly string[] {
  if (!isSentinel(spec, draft) || knowsServersByName(spec, draft)) return [];
  const danger = `a second failover by Sentinel ${spec.annotations.name} can make the master a replica of itself`;
  if (unannouncedServers(spec, draft).length > 0)
    return [
      `${danger}; start each Redis server with --replica-announce-ip and its ipv4_address, and monitor that address`,
    ];
  if (lacksDefault(spec, draft) && monitoredBy(spec, draft).byName.some(hasVirtualIp))
    return [`${danger}; add ${RESOLVE_LABEL}=${RESOLVE_TASKS} to that service's "labels"`];
  return [];
}

export const remembersTaskAddresses = (spec: ServiceSpec, draft: Draft): boolean =>
  resolvesToTasks(spec.task) &&
  isSentinel(spec, draft) &&
  !knowsServersByName(spec, draft) &&
  unannouncedServers(spec, draft).length === 0;
