/** What a service has many of: how an item is written, where the items stand, and what makes two the same. */
import { needsOf, withNeeds } from '../model/depends-on.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import {
  addressesOf,
  parsePortOptions,
  portLabel,
  portOptionsText,
  withAddresses,
} from '../model/networks/port-options.ts';
import { preferenceText } from '../model/placement/preferences.ts';
import { Placement, type PortConfig, Resources } from '../wire/gen/types.ts';
import {
  capabilityOf,
  environmentOf,
  hostOf,
  preferenceOf,
  reservedResourceOf,
  ulimitOf,
} from './syntax/container-settings.ts';
import { pairOf } from './syntax/fields.ts';
import { mountOf } from './syntax/mounts.ts';
import { namesPort, portsOf, PROTOCOLS, type Publication } from './syntax/ports.ts';
import {
  configReferenceOf,
  needOf,
  networkReferenceOf,
  secretReferenceOf,
} from './syntax/references.ts';
import {
  containerOf,
  withContainer,
  withEndpoint,
  withLogDriver,
  withPlacement,
  withResources,
  withTask,
} from './edit.ts';

export type List<Item> = {
  /** From the text that people write for it, which may mean several, or none. @throws SyntaxProblem */
  readonly read: (text: string) => readonly Item[];
  readonly get: (spec: ServiceSpec) => readonly Item[];
  readonly set: (spec: ServiceSpec, items: readonly Item[]) => ServiceSpec;
  /** Of two items with one key the newer stays. */
  readonly key: (item: Item) => string;
  /** What people call the item; its key when not given. */
  readonly name?: (item: Item) => string;
  /** Whether somebody who removes `text` means the item; by its name when not given. */
  readonly means?: (item: Item, text: string) => boolean;
  /** Two items of one key that are given together contradict each other: neither is the newer. */
  readonly isGivenOnce?: true;
  /** Merges two items of one key that are given together. Without it the later one stays. */
  readonly combine?: (earlier: Item, later: Item) => Item;
};

/** The spec with these items more, each in the place of one that has its key. */
export function withItems<Item>(
  { get, set, key, combine }: List<Item>,
  spec: ServiceSpec,
  added: readonly Item[],
): ServiceSpec {
  const given = new Map<string, Item>();
  for (const item of added) {
    const earlier = given.get(key(item));
    given.set(key(item), earlier === undefined ? item : (combine?.(earlier, item) ?? item));
  }
  const items = new Map([...get(spec).map((item) => [key(item), item] as const), ...given]);
  return set(spec, [...items.values()]);
}

/** Lets the type of the items follow from `read`. */
const list = <Item>(parts: List<Item>): List<Item> => parts;

export type Pair = readonly [key: string, value: string];
type Labels = Readonly<Record<string, string>>;

/** A map as a list of its entries. */
function pairs(
  get: (spec: ServiceSpec) => Labels,
  set: (spec: ServiceSpec, map: Labels) => ServiceSpec,
): List<Pair> {
  return list({
    read: (text) => [pairOf(text)],
    get: (spec) => Object.entries(get(spec)),
    set: (spec, entries) => set(spec, Object.fromEntries(entries)),
    key: ([key]) => key,
  });
}

/** Texts that are items as they stand. */
function texts(
  get: (spec: ServiceSpec) => readonly string[],
  set: (spec: ServiceSpec, items: readonly string[]) => ServiceSpec,
  read: (text: string) => string = (text) => text,
): List<string> {
  return list({
    read: (text) => [read(text)],
    get,
    set,
    key: (item) => item,
    means: (item, text) => item === text || item === read(text),
  });
}

const nameOf = (variable: string): string => variable.split('=', 1)[0] ?? '';
const protocolOf = (protocol: number): string => Object.keys(PROTOCOLS)[protocol] ?? 'tcp';

const dns = (part: 'nameservers' | 'search' | 'options'): List<string> =>
  texts(
    (spec) => containerOf(spec).dnsConfig?.[part] ?? [],
    (spec, items) => {
      const config = containerOf(spec).dnsConfig ?? { nameservers: [], search: [], options: [] };
      return withContainer(spec, { dnsConfig: { ...config, [part]: items } });
    },
  );

const env = list({
  read: (text) => environmentOf(text, {}),
  get: (spec) => containerOf(spec).env,
  set: (spec, items) => withContainer(spec, { env: items }),
  key: nameOf,
});

/** A port with the text of the label that says how it is served. */
type Labelled = { readonly port: PortConfig; readonly label: string };

export const labelledPort = ({ port, options }: Publication): Labelled => ({
  port,
  label: portOptionsText(options),
});

const publishedPorts = list<Labelled>({
  read: (text) => portsOf(text).map(labelledPort),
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
  combine: (earlier, { port, label }) => {
    const options = parsePortOptions(label);
    const addresses = [...addressesOf(parsePortOptions(earlier.label)), options.address];
    return labelledPort({ port, options: withAddresses(options, addresses) });
  },
});

const genericResources = list({
  read: (text) => [reservedResourceOf(text)],
  get: (spec) => spec.task.resources?.reservations?.generic ?? Resources.create().generic,
  set: (spec, generic) => withResources(spec, 'reservations', { generic }),
  key: (item) => item.resource?.value.kind ?? '',
  isGivenOnce: true,
});

const placementPreferences = list({
  read: (text) => [preferenceOf(text)],
  get: (spec) => (spec.task.placement ?? Placement.create()).preferences,
  set: (spec, preferences) => withPlacement(spec, { preferences }),
  key: (item) => preferenceText(item.preference?.value.spreadDescriptor ?? ''),
});

export const LISTS = {
  env,
  labels: pairs(
    (spec) => spec.annotations.labels,
    (spec, labels) => ({ ...spec, annotations: { ...spec.annotations, labels } }),
  ),
  needs: list({
    read: (text) => [needOf(text)],
    get: (spec) => needsOf(spec.annotations.labels),
    set: (spec, needs) => {
      const labels = withNeeds(spec.annotations.labels, needs);
      return { ...spec, annotations: { ...spec.annotations, labels } };
    },
    key: ({ name }) => name,
  }),
  containerLabels: pairs(
    (spec) => containerOf(spec).labels,
    (spec, labels) => withContainer(spec, { labels }),
  ),
  mounts: list({
    read: (text) => [mountOf(text)],
    get: (spec) => containerOf(spec).mounts,
    set: (spec, mounts) => withContainer(spec, { mounts }),
    key: (mount) => mount.target,
    isGivenOnce: true,
  }),
  ports: publishedPorts,
  networks: list({
    read: (text) => [networkReferenceOf(text)],
    get: (spec) => spec.task.networks,
    set: (spec, networks) => withTask(spec, { networks }),
    key: (network) => network.target,
  }),
  secrets: list({
    read: (text) => [secretReferenceOf(text)],
    get: (spec) => containerOf(spec).secrets,
    set: (spec, secrets) => withContainer(spec, { secrets }),
    key: (item) => `${item.secretName}:${item.target?.value.name ?? ''}`,
    name: (item) => item.secretName,
    means: (item, text) => item.secretName === text || item.secretId === text,
  }),
  configs: list({
    read: (text) => [configReferenceOf(text)],
    get: (spec) => containerOf(spec).configs,
    set: (spec, configs) => withContainer(spec, { configs }),
    key: (item) =>
      `${item.configName}:${item.target?.case === 'file' ? item.target.value.name : ''}`,
    name: (item) => item.configName,
    means: (item, text) => item.configName === text || item.configId === text,
  }),
  constraints: texts(
    (spec) => spec.task.placement?.constraints ?? [],
    (spec, constraints) => withPlacement(spec, { constraints }),
  ),
  preferences: placementPreferences,
  genericResources,
  addedCapabilities: texts(
    (spec) => containerOf(spec).capabilityAdd,
    (spec, capabilityAdd) => withContainer(spec, { capabilityAdd }),
    capabilityOf,
  ),
  droppedCapabilities: texts(
    (spec) => containerOf(spec).capabilityDrop,
    (spec, capabilityDrop) => withContainer(spec, { capabilityDrop }),
    capabilityOf,
  ),
  groups: texts(
    (spec) => containerOf(spec).groups,
    (spec, groups) => withContainer(spec, { groups }),
  ),
  ulimits: list({
    read: (text) => [ulimitOf(text)],
    get: (spec) => containerOf(spec).ulimits,
    set: (spec, ulimits) => withContainer(spec, { ulimits }),
    key: (item) => item.name,
  }),
  sysctls: pairs(
    (spec) => containerOf(spec).sysctls,
    (spec, sysctls) => withContainer(spec, { sysctls }),
  ),
  nameservers: dns('nameservers'),
  searchDomains: dns('search'),
  dnsOptions: dns('options'),
  hosts: texts(
    (spec) => containerOf(spec).hosts,
    (spec, hosts) => withContainer(spec, { hosts }),
    hostOf,
  ),
  logOptions: pairs(
    (spec) => spec.task.logDriver?.options ?? {},
    (spec, options) => withLogDriver(spec, { options }),
  ),
} as const;
