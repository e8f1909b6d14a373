/** Flags of a service that hold many values: which list, what the help says of it, and how items come and go. */
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { environmentOf } from '../../../shared/spec/syntax/container-settings.ts';
import { accessOf, DEVICES, HOST_VALUES } from '../../../shared/spec/host-access.ts';
import { type List, LISTS, withItems } from '../../../shared/spec/lists.ts';
import { SyntaxProblem } from '../../../shared/spec/syntax/problem.ts';
import { withRoutes } from '../../../shared/model/routes/http-routes.ts';
import { ROUTES, withRoutePort } from '../../../shared/spec/routes.ts';

/** A list flag whose items only it knows. */
export type ListFlag = {
  /** Help text: a noun phrase without an article. */
  readonly about: string;
  /** Continues "Remove" in the help of `--<flag>-rm`. */
  readonly removal: string;
  readonly char: 'e' | 'p' | 'l' | undefined;
  readonly add: (spec: ServiceSpec, texts: readonly string[]) => ServiceSpec;
  readonly remove: (spec: ServiceSpec, texts: readonly string[]) => ServiceSpec;
};

function listFlag<Item>(
  list: List<Item>,
  [about, removal]: readonly [about: string, removal: string],
  char?: ListFlag['char'],
): ListFlag {
  const { read, get, set, name = list.key, means = (item, text) => name(item) === text } = list;
  return {
    about,
    removal,
    char,
    add: (spec, texts) => {
      const added = texts.flatMap((text) => read(text).map((item) => ({ item, text })));
      if (list.isGivenOnce) refuseContradiction(added.map(({ item, text }) => [name(item), text]));
      return withItems(
        list,
        spec,
        added.map(({ item }) => item),
      );
    },
    remove: (spec, texts) => {
      const items = get(spec);
      const missing = texts.find((text) => !items.some((item) => means(item, text)));
      if (missing !== undefined) throw notThere(missing, items.map(name));
      return set(
        spec,
        items.filter((item) => !texts.some((text) => means(item, text))),
      );
    },
  };
}

export const NO_NETWORK = 'none';

const withoutNone = (texts: readonly string[]): readonly string[] =>
  texts.filter((text) => text !== NO_NETWORK);

/** `none` is not a network of the cluster, but a setting of the container. */
const orNoNetwork = (flag: ListFlag): ListFlag => ({
  ...flag,
  add: (spec, texts) =>
    flag.add(
      texts.includes(NO_NETWORK) ? HOST_VALUES.network.set(spec, NO_NETWORK) : spec,
      withoutNone(texts),
    ),
  remove: (spec, texts) =>
    texts.includes(NO_NETWORK) && accessOf(spec).network === NO_NETWORK
      ? flag.remove(HOST_VALUES.network.set(spec, ''), withoutNone(texts))
      : flag.remove(spec, texts),
});

/** After `--publish`, whose target port a route without a port takes. */
const withRoutePorts = (flag: ListFlag): ListFlag => ({
  ...flag,
  add: (spec, texts) => {
    const names = new Set(texts.flatMap(ROUTES.read).map(ROUTES.key));
    const routes = ROUTES.get(flag.add(spec, texts));
    return withRoutes(
      spec,
      routes.map((route) => (names.has(ROUTES.key(route)) ? withRoutePort(route, spec) : route)),
    );
  },
});

function notThere(text: string, names: readonly string[]): SyntaxProblem {
  const there =
    names.length === 0
      ? 'the service has none'
      : `the service has ${[...new Set(names)].join(', ')}`;
  return new SyntaxProblem(`cannot remove "${text}": not found; ${there}`);
}

function refuseContradiction(given: readonly (readonly [name: string, text: string])[]): void {
  const first = new Map<string, string>();
  for (const [name, text] of given) {
    const before = first.get(name) ?? text;
    if (before !== text) {
      throw new SyntaxProblem(`"${before}" and "${text}" conflict; give ${name} only once`);
    }
    first.set(name, text);
  }
}

/** Every such flag; update has each as `--<flag>-add` and `--<flag>-rm`. */
export const LIST_FLAGS: Readonly<Record<string, ListFlag>> = {
  env: listFlag(
    { ...LISTS.env, read: (text) => environmentOf(text, process.env) },
    [
      'Environment variable as NAME=VALUE; NAME alone takes the value from your environment',
      'an environment variable by its name',
    ],
    'e',
  ),
  label: listFlag(LISTS.labels, ['Service label as KEY=VALUE', 'a service label by its key'], 'l'),
  'depends-on': listFlag(LISTS.needs, [
    'Dependency to wait for before tasks start, e.g. db:healthy, db:started or migrate:completed',
    'a dependency by its service name',
  ]),
  'container-label': listFlag(LISTS.containerLabels, [
    'Container label as KEY=VALUE',
    'a container label by its key',
  ]),
  mount: listFlag(LISTS.mounts, [
    'Mount for a volume, host path or tmpfs, e.g. type=volume,source=data,target=/data',
    'a mount by its target path',
  ]),
  publish: listFlag(
    LISTS.ports,
    [
      'Published port, e.g. 8080:80, 127.0.0.1:8080:80 or published=8080,target=80,mode=host',
      'a published port by its target port, e.g. 80, 53/udp or 8080:80',
    ],
    'p',
  ),
  route: withRoutePorts(
    listFlag(ROUTES, [
      'Route that serves the service over HTTPS, as HOST[/PATH][:PORT][,OPTION=VALUE], e.g. shop.example.com:3000',
      'a route by its host and path',
    ]),
  ),
  network: orNoNetwork(
    listFlag(LISTS.networks, [
      'Network to attach to, by name or as name=front,alias=web; host and none work as in ' +
        '"docker run"',
      'a network by its name',
    ]),
  ),
  device: listFlag(DEVICES, [
    'Host device, e.g. /dev/ttyUSB0 or /dev/sdb:/dev/data:r',
    'a host device by its path',
  ]),
  secret: listFlag(LISTS.secrets, [
    'Secret to mount, by name or as source=key,target=/run/key,mode=0400',
    'a secret by its name or ID',
  ]),
  config: listFlag(LISTS.configs, [
    'Config to mount, by name or as source=site,target=/etc/site.conf',
    'a config by its name or ID',
  ]),
  constraint: listFlag(LISTS.constraints, [
    'Placement constraint, e.g. node.role==worker',
    'a placement constraint, e.g. node.role==worker',
  ]),
  'placement-pref': listFlag(LISTS.preferences, [
    'Placement preference, e.g. spread=node.labels.zone, affinity=node.labels.disk==ssd or pack',
    'a placement preference, e.g. spread=node.labels.zone',
  ]),
  'generic-resource': listFlag(LISTS.genericResources, [
    'Generic resource to reserve per task, e.g. gpu=2',
    'a generic resource reservation by its kind, e.g. gpu',
  ]),
  'cap-add': listFlag(LISTS.addedCapabilities, [
    'Linux capability to grant, e.g. NET_ADMIN',
    'a Linux capability from the list of granted capabilities',
  ]),
  'cap-drop': listFlag(LISTS.droppedCapabilities, [
    'Linux capability to drop, e.g. NET_RAW',
    'a Linux capability from the list of dropped capabilities',
  ]),
  group: listFlag(LISTS.groups, [
    "Supplementary group for the container's user",
    'a supplementary group',
  ]),
  ulimit: listFlag(LISTS.ulimits, [
    'Resource limit (ulimit), e.g. nofile=1024:2048',
    'a resource limit (ulimit) by its name, e.g. nofile',
  ]),
  sysctl: listFlag(LISTS.sysctls, [
    'Kernel parameter, e.g. net.core.somaxconn=1024',
    'a kernel parameter by its name',
  ]),
  dns: listFlag(LISTS.nameservers, ['DNS server address', 'a DNS server address']),
  'dns-search': listFlag(LISTS.searchDomains, ['DNS search domain', 'a DNS search domain']),
  'dns-option': listFlag(LISTS.dnsOptions, [
    'DNS resolver option, e.g. ndots:2',
    'a DNS resolver option',
  ]),
  host: listFlag(LISTS.hosts, [
    'Entry in /etc/hosts, e.g. db:10.0.0.5',
    'an entry from /etc/hosts, e.g. db:10.0.0.5',
  ]),
  'log-opt': listFlag(LISTS.logOptions, [
    'Log driver option as KEY=VALUE',
    'a log driver option by its key',
  ]),
};
