/** The DNS settings of a container whose queries go to the worker (mesh SPEC.md, rule NAM9). */
import type Docker from 'dockerode';
import { isInternal, SEARCH_DOMAIN } from '../../../../../shared/model/networks/named-places.ts';
import type { Task } from '../../../../../shared/wire/gen/objects.ts';
import type { HostDns } from '../../../../../shared/host/dns.ts';
import type { Door } from './firewall-nftables.ts';
import { bridgeName, networkSettings } from '../../../../../shared/host/docker/network-settings.ts';

/** A bridge on which the worker answers DNS queries. */
export type DnsBridge = Door & {
  /**
   * The bridge was created while the worker could not answer there. Its older containers ask only the
   * engine, so the engine must keep learning the aliases of new ones.
   */
  readonly needsAliases: boolean;
};

/** By bridge name. */
export type Doors = ReadonlyMap<string, DnsBridge>;

type HostConfig = Docker.HostConfig;

/** The resolver's default. It replaces an empty list of options, for which the engine would use the host's. */
const NEUTRAL_OPTION = 'attempts:2';

/** Without aliases, the engine forwards queries for service names to the worker. */
export const withoutAliases = (
  endpoint: Docker.EndpointSettings,
  bridge: DnsBridge | undefined,
): Docker.EndpointSettings =>
  bridge === undefined || bridge.needsAliases ? endpoint : { ...endpoint, Aliases: [] };

/** Returns the settings unchanged if the worker answers on none of the task's bridges. */
export function withDns(
  settings: Docker.ContainerCreateOptions,
  { task, doors, host }: { readonly task: Task; readonly doors: Doors; readonly host: HostDns },
): Docker.ContainerCreateOptions {
  const { bridges } = networkSettings(task);
  const [door] = bridges.flatMap((one) => doors.get(bridgeName(one)) ?? []);
  if (door === undefined) return settings;
  const { HostConfig = {}, NetworkingConfig } = settings;
  const fallback = bridges.every(isInternal) ? [] : host.directServers.slice(0, 1);
  const others = orElse(HostConfig.Dns, fallback);
  // The engine uses at most three servers. Listing the worker twice doubles the wait for a healthy task.
  const ours = others.length > 1 ? [door.gateway] : [door.gateway, door.gateway];
  const endpoints = Object.entries(NetworkingConfig?.EndpointsConfig ?? {}).map(
    ([name, endpoint]) => [name, withoutAliases(endpoint, doors.get(name))] as const,
  );
  return {
    ...settings,
    HostConfig: { ...HostConfig, Dns: [...ours, ...others], ...ndotsSettings(HostConfig, host) },
    NetworkingConfig: { EndpointsConfig: Object.fromEntries(endpoints) },
  };
}

/** With any `ndots` option, the engine forwards no name without a dot. */
function ndotsSettings({ DnsOptions, DnsSearch }: HostConfig, host: HostDns): HostConfig {
  const options = orElse(DnsOptions, host.options);
  const ndots = options.findLast(isNdots);
  if (ndots === undefined) return {};
  if (/^ndots:0+$/.test(ndots)) {
    // musl would use no search domain. The engine adds ndots:0 by itself, and then forwards every name.
    const rest = options.filter((option) => !isNdots(option));
    return { DnsOptions: [...orElse(rest, [NEUTRAL_OPTION])] };
  }
  const search = orElse(DnsSearch, host.search).filter((domain) => domain !== '.');
  return { DnsSearch: [SEARCH_DOMAIN, ...search] };
}

const isNdots = (option: string): boolean => option.startsWith('ndots:');

const orElse = (own: readonly string[] | undefined, other: readonly string[]): readonly string[] =>
  own !== undefined && own.length > 0 ? own : other;
