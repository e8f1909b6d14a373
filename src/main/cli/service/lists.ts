/** Flags of a service that hold many values: what is read, where it stands, and what makes two the same. */
import { conditionOf, type Need, needsOf, withNeeds } from '../../../shared/model/depends-on.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { portLabel, portOptionsText } from '../../../shared/model/port-options.ts';
import { preferenceText } from '../../../shared/model/preferences.ts';
import { Placement, type PortConfig, Resources } from '../../../shared/wire/gen/types.ts';
import {
  capabilityOf,
  environmentOf,
  hostOf,
  preferenceOf,
  reservedResourceOf,
  ulimitOf,
} from '../../spec/syntax/container-settings.ts';
import { pairOf } from '../../spec/syntax/fields.ts';
import { mountOf } from '../../spec/syntax/mounts.ts';
import { namesPort, portsOf, PROTOCOLS } from '../../spec/syntax/ports.ts';
import { SyntaxProblem } from '../../spec/syntax/problem.ts';
import {
  configReferenceOf,
  networkReferenceOf,
  secretReferenceOf,
} from '../../spec/syntax/references.ts';
import {
  containerOf,
  withContainer,
  withEndpoint,
  withLogDriver,
  withPlacement,
  withResources,
  withTask,
} from '../../spec/edit.ts';

type Lists<Item> = {
  readonly about: string;
  readonly char?: 'e' | 'p' | 'l';
  readonly read: (text: string) => readonly Item[];
  readonly get: (spec: ServiceSpec) => readonly Item[];
  readonly set: (spec: ServiceSpec, items: readonly Item[]) => ServiceSpec;
  /** Of two items with one key the newer stays. */
  readonly key: (item: Item) => string;
  /** What `--<flag>-rm` calls the item; its key when not given. */
  readonly name?: (item: Item) => string;
  /** Whether `--<flag>-rm TEXT` means the item; by its name when not given. */
  readonly means?: (item: Item, text: string) => boolean;
  /** One of two texts that say different things of one key would be lost: they are refused. */
  readonly isSaidOnce?: true;
};

/** A list flag whose items only it knows. */
export type ListFlag = {
  readonly about: string;
  readonly char: 'e' | 'p' | 'l' | undefined;
  readonly add: (spec: ServiceSpec, texts: readonly string[]) => ServiceSpec;
  readonly remove: (spec: ServiceSpec, texts: readonly string[]) => ServiceSpec;
};

function listFlag<Item>({
  about,
  char,
  read,
  get,
  set,
  key,
  name = key,
  means = (item, text) => name(item) === text,
  isSaidOnce,
}: Lists<Item>): ListFlag {
  return {
    about,
    char,
    add: (spec, texts) => {
      const items = new Map(get(spec).map((item) => [key(item), item]));
      const added = texts.flatMap((text) => read(text).map((item) => ({ item, text })));
      if (isSaidOnce) refuseContradiction(added.map(({ item, text }) => [name(item), text]));
      for (const { item } of added) items.set(key(item), item);
      return set(spec, [...items.values()]);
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

function notThere(text: string, names: readonly string[]): SyntaxProblem {
  const there = names.length === 0 ? 'there is none' : `there is ${[...new Set(names)].join(', ')}`;
  return new SyntaxProblem(`"${text}" is not there to be removed; ${there}`);
}

function refuseContradiction(said: readonly (readonly [name: string, text: string])[]): void {
  const first = new Map<string, string>();
  for (const [name, text] of said) {
    const before = first.get(name) ?? text;
    if (before !== text) {
      throw new SyntaxProblem(`"${before}" and "${text}" contradict each other; give ${name} once`);
    }
    first.set(name, text);
  }
}

type Pair = readonly [key: string, value: string];
type Labels = Readonly<Record<string, string>>;

/** A map as a list of its entries. */
function mapFlag(
  about: string,
  get: (spec: ServiceSpec) => Labels,
  set: (spec: ServiceSpec, map: Labels) => ServiceSpec,
): ListFlag {
  return listFlag<Pair>({
    about,
    read: (text) => [pairOf(text)],
    get: (spec) => Object.entries(get(spec)),
    set: (spec, entries) => set(spec, Object.fromEntries(entries)),
    key: ([key]) => key,
  });
}

/** Texts that are items as they stand. */
function textFlag(
  about: string,
  get: (spec: ServiceSpec) => readonly string[],
  set: (spec: ServiceSpec, items: readonly string[]) => ServiceSpec,
  read: (text: string) => string = (text) => text,
): ListFlag {
  return listFlag<string>({
    about,
    read: (text) => [read(text)],
    get,
    set,
    key: (item) => item,
    means: (item, text) => item === text || item === read(text),
  });
}

/** `db:healthy`; a name alone waits until it has started, as in Compose. */
function needOf(text: string): Need {
  const [name = '', word = 'started', ...rest] = text.split(':');
  const condition = conditionOf(word);
  if (name === '' || condition === undefined || rest.length > 0) {
    throw new SyntaxProblem(
      `"${text}" does not say what to wait for; write SERVICE:started, SERVICE:healthy or SERVICE:completed`,
    );
  }
  return { name, condition };
}

const nameOf = (variable: string): string => variable.split('=', 1)[0] ?? '';
const protocolOf = (protocol: number): string => Object.keys(PROTOCOLS)[protocol] ?? 'tcp';

const dns = (part: 'nameservers' | 'search' | 'options', about: string): ListFlag =>
  textFlag(
    about,
    (spec) => containerOf(spec).dnsConfig?.[part] ?? [],
    (spec, items) => {
      const config = containerOf(spec).dnsConfig ?? { nameservers: [], search: [], options: [] };
      return withContainer(spec, { dnsConfig: { ...config, [part]: items } });
    },
  );

const env = listFlag({
  about: 'environment variable; a name alone takes the value it has here',
  char: 'e',
  read: (text) => environmentOf(text, process.env),
  get: (spec) => containerOf(spec).env,
  set: (spec, items) => withContainer(spec, { env: items }),
  key: nameOf,
});

/** A port with the text of the label that says how it is served. */
type Labelled = { readonly port: PortConfig; readonly label: string };

const publish = listFlag<Labelled>({
  about: 'port, as 8080:80, 127.0.0.1:8080:80 or published=8080,target=80,mode=host',
  char: 'p',
  read: (text) =>
    portsOf(text).map(({ port, options }) => ({ port, label: portOptionsText(options) })),
  get: (spec) =>
    (spec.endpoint?.ports ?? []).map((port) => ({
      port,
      label: spec.annotations.labels[portLabel(port)] ?? '',
    })),
  set: (spec, ports) => {
    const gone = new Set((spec.endpoint?.ports ?? []).map(portLabel));
    const kept = Object.entries(spec.annotations.labels).filter(([key]) => !gone.has(key));
    const given = ports.flatMap(({ port, label }) =>
      label === '' ? [] : [[portLabel(port), label]],
    );
    const labels: Labels = Object.fromEntries([...kept, ...given]);
    const labelled = { ...spec, annotations: { ...spec.annotations, labels } };
    return withEndpoint(labelled, { ports: ports.map(({ port }) => port) });
  },
  key: ({ port: p }) => `${p.publishedPort}:${p.targetPort}/${protocolOf(p.protocol)}`,
  name: ({ port: p }) =>
    `${p.publishedPort === 0 ? '' : `${p.publishedPort}:`}${p.targetPort}/${protocolOf(p.protocol)}`,
  means: ({ port }, text) => namesPort(port, text),
});

const genericResource = listFlag({
  about: 'generic resource kept for each task, as gpu=2',
  read: (text) => [reservedResourceOf(text)],
  get: (spec) => spec.task.resources?.reservations?.generic ?? Resources.create().generic,
  set: (spec, generic) => withResources(spec, 'reservations', { generic }),
  key: (item) => item.resource?.value.kind ?? '',
  isSaidOnce: true,
});

const placementPref = listFlag({
  about:
    'which nodes are better, as spread=node.labels.zone, affinity=node.labels.disk==ssd or pack',
  read: (text) => [preferenceOf(text)],
  get: (spec) => (spec.task.placement ?? Placement.create()).preferences,
  set: (spec, preferences) => withPlacement(spec, { preferences }),
  key: (item) => preferenceText(item.preference?.value.spreadDescriptor ?? ''),
});

/** Every such flag; update has each as `--<flag>-add` and `--<flag>-rm`. */
export const LISTS: Readonly<Record<string, ListFlag>> = {
  env,
  label: {
    ...mapFlag(
      'label of the service',
      (spec) => spec.annotations.labels,
      (spec, labels) => ({ ...spec, annotations: { ...spec.annotations, labels } }),
    ),
    char: 'l',
  },
  'depends-on': listFlag({
    about: 'service to wait for, as db:healthy, db:started or migrate:completed',
    read: (text) => [needOf(text)],
    get: (spec) => needsOf(spec.annotations.labels),
    set: (spec, needs) => {
      const labels = withNeeds(spec.annotations.labels, needs);
      return { ...spec, annotations: { ...spec.annotations, labels } };
    },
    key: ({ name }) => name,
  }),
  'container-label': mapFlag(
    'label of its containers',
    (spec) => containerOf(spec).labels,
    (spec, labels) => withContainer(spec, { labels }),
  ),
  mount: listFlag({
    about: 'mount, as type=volume,source=data,target=/data',
    read: (text) => [mountOf(text)],
    get: (spec) => containerOf(spec).mounts,
    set: (spec, mounts) => withContainer(spec, { mounts }),
    key: (mount) => mount.target,
    isSaidOnce: true,
  }),
  publish,
  network: listFlag({
    about: 'network, by name or as name=front,alias=web',
    read: (text) => [networkReferenceOf(text)],
    get: (spec) => spec.task.networks,
    set: (spec, networks) => withTask(spec, { networks }),
    key: (network) => network.target,
  }),
  secret: listFlag({
    about: 'secret, by name or as source=key,target=/run/key,mode=0400',
    read: (text) => [secretReferenceOf(text)],
    get: (spec) => containerOf(spec).secrets,
    set: (spec, secrets) => withContainer(spec, { secrets }),
    key: (item) => `${item.secretName}:${item.target?.value.name ?? ''}`,
    name: (item) => item.secretName,
    means: (item, text) => item.secretName === text || item.secretId === text,
  }),
  config: listFlag({
    about: 'config, by name or as source=site,target=/etc/site.conf',
    read: (text) => [configReferenceOf(text)],
    get: (spec) => containerOf(spec).configs,
    set: (spec, configs) => withContainer(spec, { configs }),
    key: (item) =>
      `${item.configName}:${item.target?.case === 'file' ? item.target.value.name : ''}`,
    name: (item) => item.configName,
    means: (item, text) => item.configName === text || item.configId === text,
  }),
  constraint: textFlag(
    'where tasks may run, as node.role==worker',
    (spec) => spec.task.placement?.constraints ?? [],
    (spec, constraints) => withPlacement(spec, { constraints }),
  ),
  'placement-pref': placementPref,
  'generic-resource': genericResource,
  'cap-add': textFlag(
    'Linux capability to have',
    (spec) => containerOf(spec).capabilityAdd,
    (spec, capabilityAdd) => withContainer(spec, { capabilityAdd }),
    capabilityOf,
  ),
  'cap-drop': textFlag(
    'Linux capability to be without',
    (spec) => containerOf(spec).capabilityDrop,
    (spec, capabilityDrop) => withContainer(spec, { capabilityDrop }),
    capabilityOf,
  ),
  group: textFlag(
    'supplementary group',
    (spec) => containerOf(spec).groups,
    (spec, groups) => withContainer(spec, { groups }),
  ),
  ulimit: listFlag({
    about: 'limit, as nofile=1024:2048',
    read: (text) => [ulimitOf(text)],
    get: (spec) => containerOf(spec).ulimits,
    set: (spec, ulimits) => withContainer(spec, { ulimits }),
    key: (item) => item.name,
  }),
  sysctl: mapFlag(
    'kernel parameter, as net.core.somaxconn=1024',
    (spec) => containerOf(spec).sysctls,
    (spec, sysctls) => withContainer(spec, { sysctls }),
  ),
  dns: dns('nameservers', 'DNS server'),
  'dns-search': dns('search', 'DNS search domain'),
  'dns-option': dns('options', 'DNS option'),
  host: textFlag(
    'line of /etc/hosts, as db:10.0.0.5',
    (spec) => containerOf(spec).hosts,
    (spec, hosts) => withContainer(spec, { hosts }),
    hostOf,
  ),
  'log-opt': mapFlag(
    'option of the log driver',
    (spec) => spec.task.logDriver?.options ?? {},
    (spec, options) => withLogDriver(spec, { options }),
  ),
};
