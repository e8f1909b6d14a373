/** What stands at the top of a Compose file beside its services: networks, volumes, secrets and configs. */
import { parseSubnet } from '../../model/addresses.ts';
import { scopedName, STACK_LABEL, storedName } from '../../model/stack-names.ts';
import type { Entry, SourcePosition, Tree } from '../source/tree.ts';
import { pairsOf } from './project/long-form.ts';
import type { Diagnostics } from './diagnostics.ts';
import {
  type Entries,
  entriesAt,
  entriesOf,
  isTrue,
  itemsOf,
  textAt,
  textOf,
  textsAt,
  withEntries,
  wordOf,
} from './trees.ts';
import { withStackKeys } from './stack-data.ts';
import { HOST_BINDING } from '../../model/networks/default-address.ts';

export { STACK_LABEL };

type Kind = 'networks' | 'volumes' | 'secrets' | 'configs';

/** Networks that every engine has, and that no file declares. */
export const PREDEFINED = ['host', 'bridge', 'none'];

/** Keys that the cluster file has too: those of a volume in each of its mounts. */
const KEPT: Readonly<Record<Kind, readonly string[]>> = {
  networks: ['driver', 'driver_opts', 'internal', 'attachable'],
  volumes: ['driver', 'driver_opts'],
  secrets: ['file', 'content', 'environment', 'template_driver', 'driver', 'driver_opts'],
  configs: ['file', 'content', 'environment', 'template_driver'],
};

/** Undefined if the name is made from the stack's. */
function fixedName(declared: Tree | undefined, key: string): string | undefined {
  const external = entriesOf(declared).get('external')?.value;
  const name = textOf(declared, 'name') ?? textOf(external, 'name');
  return name ?? (isExternal(declared) ? key : undefined);
}

/** Of a volume, secret or config. */
export const nameInCluster = (declared: Tree | undefined, key: string, stack: string): string =>
  fixedName(declared, key) ?? `${stack}_${key}`;

export function networkName(declared: Tree | undefined, key: string, stack: string): string {
  const fixed = fixedName(declared, key);
  return fixed === undefined ? scopedName(stack, key) : storedName(fixed);
}

export class Objects {
  readonly #file: Tree;
  readonly #stack: string;
  readonly #diagnostics: Diagnostics;
  /** Names that services use and nobody declares; that was told. */
  readonly #undeclared: Readonly<Record<Kind, Map<string, SourcePosition>>> = {
    networks: new Map(),
    volumes: new Map(),
    secrets: new Map(),
    configs: new Map(),
  };
  readonly #usedNetworks = new Set<string>();
  /** What each brings to its mounts. */
  readonly volumes: Entries;

  constructor(file: Tree, stack: string, diagnostics: Diagnostics) {
    this.#file = file;
    this.#stack = stack;
    this.#diagnostics = diagnostics;
    const volumes = diagnostics.entries(
      entriesOf(file).get('volumes')?.value,
      'expected a mapping; use "NAME:" for each volume',
    );
    this.volumes = new Map(
      [...volumes].map(([name, { place, value }]) => {
        diagnostics.entries(value, `expected driver, driver_opts, labels or external: true`);
        return [name, { place, value: this.#object('volumes', { place, value }) }];
      }),
    );
  }

  scoped = (name: string): string => scopedName(this.#stack, name);

  /** What the cluster calls the thing that the file calls so. */
  #realName(kind: Kind, key: string): string {
    const declared = entriesOf(entriesOf(this.#file).get(kind)?.value).get(key)?.value;
    if (this.#undeclared[kind].has(key)) return key;
    return (kind === 'networks' ? networkName : nameInCluster)(declared, key, this.#stack);
  }

  /** A name that a service uses; what is not declared is told, and stays. */
  reference(kind: Kind, key: string, place: SourcePosition): string {
    const declared = entriesOf(entriesOf(this.#file).get(kind)?.value);
    const isImplied = kind === 'networks' && (key === 'default' || PREDEFINED.includes(key));
    if (kind === 'networks') this.#usedNetworks.add(key);
    if (declared.has(key)) return this.#realName(kind, key);
    if (isImplied) return key === 'default' ? this.scoped(key) : key;
    this.#diagnostics.missing(place, key, kind, declared);
    this.#undeclared[kind].set(key, place);
    return key;
  }

  declared(kind: Exclude<Kind, 'volumes'>): Tree {
    const found = entriesOf(this.#file).get(kind);
    const place = found?.place ?? this.#file.place;
    if (found?.value.kind === 'text' || found?.value.kind === 'list') return found.value;
    const entries = new Map(entriesOf(found?.value));
    const isImplied = kind === 'networks' && this.#usedNetworks.has('default');
    if (isImplied && !entries.has('default')) {
      entries.set('default', { place, value: { kind: 'nothing', place } });
    }
    for (const [name, where] of this.#undeclared[kind]) {
      entries.set(name, { place: where, value: textsAt(where, { external: 'true' }) });
    }
    const objects = [...entries].map(([name, entry]) => {
      if (kind === 'networks' && this.#usedNetworks.has(name))
        this.#refuseRestrictions(entry.value);
      const value = this.#object(kind, entry);
      return { name, entry: { place: entry.place, value } };
    });
    return entriesAt(
      place,
      objects
        .filter(({ name }) => kind !== 'networks' || this.#usedNetworks.has(name))
        .map(({ name, entry }) => [this.#realName(kind, name), entry]),
    );
  }

  /** The `x-skein` settings of the declared volumes, as a cluster file has them under `volumes`. */
  volumeSettings(): Tree {
    const declared = entriesOf(entriesOf(this.#file).get('volumes')?.value);
    const settings = [...declared].flatMap(([key, { value }]) => {
      const written = entriesOf(value).get('x-skein');
      if (written === undefined) return [];
      const own = withStackKeys(this.#file, written);
      const hasOptions = entriesOf(entriesOf(value).get('driver_opts')?.value).size > 0;
      if (hasOptions || (textOf(value, 'driver') ?? 'local') !== 'local') {
        this.#diagnostics.lost(
          own.place,
          'x-skein',
          'a volume with another driver or with driver_opts is not tracked',
        );
        // The cluster stores these, so that it lists them as problems.
        const asked = [...entriesOf(own.value)].filter(([part]) =>
          ['backup', 'copies'].includes(part),
        );
        const kept = { ...own, value: entriesAt(own.place, asked) };
        return asked.length === 0 ? [] : [[this.#realName('volumes', key), kept] as const];
      }
      return [[this.#realName('volumes', key), own] as const];
    });
    return entriesAt(this.#file.place, settings);
  }

  #object(kind: Kind, { place, value }: Entry): Tree {
    if (value.kind !== 'entries' && value.kind !== 'nothing') return value;
    const isOutside = isExternal(value);
    const known = [...KEPT[kind], 'labels', ...(kind === 'networks' ? ['ipam'] : [])];
    const kept: (readonly [string, Entry])[] = [];
    const isBridge = kind === 'networks' && !isOutside && textOf(value, 'driver') === 'bridge';
    for (const [key, entry] of entriesOf(value)) {
      if (isBridge && key === 'driver') continue;
      if (isBridge && key === 'driver_opts') {
        if ([...entriesOf(entry.value)].some(([name, option]) => !isIdleOption(name, option)))
          this.#diagnostics.lost(entry.place, key, 'the network is an overlay, not a bridge');
        const binding = [...entriesOf(entry.value)].filter(([name]) => name === HOST_BINDING);
        if (binding.length > 0)
          kept.push([key, { ...entry, value: entriesAt(entry.place, binding) }]);
        continue;
      }
      const instead = LOST_OF_OBJECTS[kind].get(key);
      if (instead !== undefined) {
        if (wordOf(entry.value) !== 'false') this.#diagnostics.lost(entry.place, key, instead);
      } else if (['name', 'external', 'enable_ipv4'].includes(key) || key.startsWith('x-'))
        continue;
      else if (kind === 'volumes' && key === 'mode')
        this.#diagnostics.unknown(entry.place, key, known, 'move it under "x-skein:"');
      else if (!known.includes(key))
        this.#diagnostics.unknown(entry.place, key, [...known, 'name', 'external']);
      else if (isOutside)
        this.#diagnostics.lost(entry.place, key, 'external objects are not modified');
      else if (key === 'ipam') kept.push(...this.#addresses(entry.value));
      else if (key !== 'labels') kept.push([key, entry]);
    }
    if (isOutside) return textsAt(place, { external: 'true' });
    const labels = withEntries(
      longLabels(entriesOf(value).get('labels')?.value, place),
      this.stackLabels(place),
    );
    return entriesAt(place, [...kept, ['labels', { place, value: labels }]]);
  }

  /** Docker's other drivers ignore these settings too. */
  #refuseRestrictions(network: Tree): void {
    if (isExternal(network) || (textOf(network, 'driver') ?? 'bridge') !== 'bridge') return;
    const keys = entriesOf(network);
    for (const [name, { place, value }] of [
      ...keys,
      ...entriesOf(keys.get('driver_opts')?.value),
    ]) {
      const setting = `${name}: ${wordOf(value)}`;
      const instead = RESTRICTIONS.find(([pattern]) => pattern.test(setting))?.[1];
      if (instead !== undefined)
        this.#diagnostics.unenforced(place, setting, `remove it, and ${instead}`);
    }
  }

  /** The first IPv4 subnet of a network. */
  #addresses(ipam: Tree): readonly (readonly [string, Entry])[] {
    const parts = this.#diagnostics.entries(
      ipam,
      'expected a mapping such as config: [{ subnet: 10.1.0.0/16 }]',
    );
    for (const [key, { place, value }] of parts) {
      if (key === 'config' || (key === 'driver' && wordOf(value) === 'default')) continue;
      if (key.startsWith('x-')) continue;
      if (!['driver', 'options'].includes(key)) this.#diagnostics.unknown(place, key, ['config']);
      else this.#diagnostics.lost(place, `ipam.${key}`, 'the cluster allocates addresses itself');
    }
    const config = parts.get('config')?.value;
    if (config?.kind === 'entries') {
      const text = 'expected a list; use "- subnet: 10.1.0.0/16"';
      this.#diagnostics.wrong(config.place, text);
    }
    const [first, second] = itemsOf(config).filter((item) => {
      const subnet = textOf(item, 'subnet') ?? '';
      if (parseSubnet(subnet)?.family !== 6) return true;
      this.#diagnostics.lost(item.place, subnet, 'stack networks support only IPv4 subnets');
      return false;
    });
    if (second !== undefined)
      this.#diagnostics.lost(second.place, 'config', 'a network can have only one subnet');
    const range = [...this.#diagnostics.entries(first, 'expected subnet, gateway, ip_range')];
    return range.filter(([key, { place }]) => {
      if (RANGE_KEYS.includes(key)) return true;
      if (key === 'aux_addresses') {
        this.#diagnostics.lost(place, key, 'set an ip_range that excludes those addresses');
      } else if (!key.startsWith('x-')) this.#diagnostics.unknown(place, key, RANGE_KEYS);
      return false;
    });
  }

  stackLabels = (place: SourcePosition): readonly (readonly [string, Entry])[] => [
    [STACK_LABEL, { place, value: textAt(place, this.#stack) }],
  ];
}

/** Settings by which Docker's bridge driver restricts access, and what to do instead. */
const RESTRICTIONS: readonly (readonly [RegExp, string])[] = [
  [/\.enable_icc: [0f]/i, 'give each service a network of its own'],
  [/\.enable_ip_masquerade: [0f]/i, 'set "internal: true" to block outgoing connections'],
  [/\.gateway_mode_ipv4: routed|\benable_ipv4: [0f]/i, 'give each published port an address'],
  [
    /\.gateway_mode_ipv4: isolated|\.inhibit_ipv4: [1t]/i,
    "filter input from Docker's bridges in the host's firewall",
  ],
];

/** Options of a bridge that ask for what an overlay network does anyway, or that the plan applies. */
const isIdleOption = (name: string, { value }: Entry): boolean =>
  name === HOST_BINDING ||
  /\.(?:enable_ipv6=false|enable_(?:icc|ip_masquerade)=true)$/.test(`${name}=${wordOf(value)}`);

const RANGE_KEYS = ['subnet', 'gateway', 'ip_range'];

const NO_STORE = new Map([
  ['driver', 'set one of file, content or environment'],
  ['driver_opts', 'set one of file, content or environment'],
]);

/** Keys that cannot be honoured, and what to write instead. */
const LOST_OF_OBJECTS: Readonly<Record<Kind, ReadonlyMap<string, string>>> = {
  networks: new Map([['enable_ipv6', 'cluster networks support only IPv4']]),
  volumes: new Map([['x-cluster-spec', 'use a volume driver that is installed on every node']]),
  secrets: new Map(),
  configs: NO_STORE,
};

const isExternal = (declared: Tree | undefined): boolean => {
  const external = entriesOf(declared).get('external')?.value;
  return external?.kind === 'entries' || isTrue(external);
};

/** Labels as keys with values. */
export const longLabels = (labels: Tree | undefined, place: SourcePosition): Tree =>
  labels === undefined || labels.kind === 'nothing' ? entriesAt(place, []) : pairsOf(labels);
