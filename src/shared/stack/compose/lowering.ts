/**
 * A Compose file in the words of the cluster file, whose reader then checks and reads it. Every part keeps its
 * place, so problems stand where their author wrote them.
 */
import { PULL_LABEL, type PullPolicy } from '../../model/images/pull-policy.ts';
import { IMAGE_LABEL } from '../labels.ts';
import { type Budget, sizeOf } from '../source/limits.ts';
import { asWritten, colonHint } from '../source/shapes.ts';
import type { Entry, Tree } from '../source/tree.ts';
import { SECURITY_OPTION } from '../../spec/privileges.ts';
import { joinsContainer } from './host-keys.ts';
import {
  isAbove,
  LOWERED_OWN_KEYS,
  OWN_KEYS,
  PLACES,
  SERVICE_KEYS,
  TOP_KEYS,
  TOP_OWN_KEYS,
} from './keys.ts';
import { octal } from './file-mode.ts';
import { mountOf, tmpfsOf } from './mounts.ts';
import { restartOf, restartPolicyOf } from './restart.ts';
import { Ports } from './ports.ts';
import { longLabels, Objects, PREDEFINED } from './objects.ts';
import type { Diagnostics } from './diagnostics.ts';
import {
  entriesAt,
  entriesOf,
  isTrue,
  itemsOf,
  listAt,
  nested,
  textAt,
  textOf,
  textsAt,
  withEntries,
  wordOf,
} from './trees.ts';
import { CLUSTER } from '../schema.ts';
import { isStackDataKey } from './stack-data.ts';

/** Compose's values of `pull_policy`. */
const PULL_POLICIES: ReadonlyMap<string, PullPolicy> = new Map([
  ['always', 'always'],
  ['missing', 'missing'],
  ['if_not_present', 'missing'],
  ['never', 'never'],
  ['build', 'missing'],
]);

export function lowered(file: Tree, stack: string, diagnostics: Diagnostics, budget: Budget): Tree {
  return new Lowering(file, stack, diagnostics, budget).file();
}

type Link = { readonly to: string; readonly alias: Tree };

/** Those that give a service another name. */
const linksIn = (file: Tree): readonly Link[] =>
  [...entriesOf(entriesOf(file).get('services')?.value).values()]
    .flatMap(({ value }) => itemsOf(entriesOf(value).get('links')?.value))
    .flatMap((item) => {
      const [to = '', alias] = (wordOf(item) ?? '').split(':');
      return alias === undefined ? [] : [{ to, alias: textAt(item.place, alias) }];
    });

/** Any other runtime may be a sandbox, as gVisor's is (MNG36). */
const PLAIN_RUNTIME = /^(?:runc|nvidia)$/;

/** Security options that Skein cannot apply, and that restrict nothing: Docker's and Podman's (MNG174). */
const LOOSENING_OPTION =
  /^(?:systempaths[:=]unconfined|writable-cgroups(?:[:=]true)?|disable|label[:=]nested|unmask=.*)$/;
/** Those that an unprivileged container has anyway. */
const DEFAULT_OPTION = /^(?:apparmor[:=](?:docker-default)?|writable-cgroups[:=]false)$/;

class Lowering {
  readonly #file: Tree;
  readonly #diagnostics: Diagnostics;
  readonly #objects: Objects;
  readonly #budget: Budget;
  readonly #ports: Ports;
  /** By the service that they lead to. */
  readonly #links: ReadonlyMap<string, readonly Link[]>;

  constructor(file: Tree, stack: string, diagnostics: Diagnostics, budget: Budget) {
    this.#budget = budget;
    this.#ports = new Ports(stack, budget);
    this.#file = file;
    this.#diagnostics = diagnostics;
    this.#objects = new Objects(file, stack, diagnostics);
    this.#links = Map.groupBy(linksIn(file), ({ to }) => to);
  }

  file(): Tree {
    for (const [key, { place, value }] of entriesOf(this.#file)) {
      if (key === 'models') this.#diagnostics.lost(place, key, 'run the model as a service');
      if (TOP_KEYS.includes(key) || key.startsWith('x-')) continue;
      const isService = ['image', 'build'].some((each) => entriesOf(value).has(each));
      const instead = isService ? 'define services under "services:"' : undefined;
      const isOwn = ['manager', 'workers'].includes(key) || isStackDataKey(key);
      this.#diagnostics.unknown(place, key, TOP_KEYS, isOwn ? 'move it under "x-skein:"' : instead);
    }
    const services = entriesOf(this.#file).get('services');
    const own = entriesOf(this.#file).get('x-skein')?.value;
    const { place } = this.#file;
    const lowerServices = [...entriesOf(services?.value)].map(
      ([name, entry]) =>
        [
          this.#objects.scoped(name),
          { place: entry.place, value: this.#service(name, entry) },
        ] as const,
    );
    const parts: (readonly [string, Entry])[] = [...this.#clusterSettings(own)];
    if (services !== undefined) {
      const value =
        services.value.kind === 'entries'
          ? entriesAt(services.value.place, lowerServices)
          : services.value;
      parts.push(['services', { place: services.place, value }]);
    }
    for (const kind of ['networks', 'secrets', 'configs'] as const) {
      parts.push([kind, { place, value: this.#objects.declared(kind) }]);
    }
    parts.push(['volumes', { place, value: this.#objects.volumeSettings() }]);
    return entriesAt(place, parts);
  }

  /** One node that manages and runs tasks, as people have who write Compose files, unless they say more. */
  #clusterSettings(own: Tree | undefined): readonly (readonly [string, Entry])[] {
    const { place } = this.#file;
    const manager = textsAt(place, { availability: 'active' });
    const settings: (readonly [string, Entry])[] = [];
    for (const [key, entry] of entriesOf(own)) {
      if (Object.hasOwn(CLUSTER.parts, key)) settings.push([key, entry]);
      else if (!TOP_OWN_KEYS.includes(key) && !key.startsWith('x-'))
        this.#diagnostics.unknown(entry.place, key, TOP_OWN_KEYS);
    }
    return [
      ['workers', { place, value: textAt(place, '0') }],
      ['manager', { place, value: manager }],
      ...settings,
    ];
  }

  #service(name: string, { place, value }: Entry): Tree {
    if (value.kind !== 'entries') {
      const hint = value.kind === 'text' ? colonHint(asWritten(value)) : undefined;
      const text = `"${name}": expected keys such as image and ports, with their values`;
      this.#diagnostics.wrong(place, hint === undefined ? text : `${text}; ${hint}`);
      return textsAt(place, { image: name });
    }
    const parts = new Map<string, Entry>();
    const image = textOf(value, 'image');
    const build = value.entries.get('build');
    if (image !== undefined && build !== undefined && !isBlank(build.value)) {
      const instead = 'the service has an image; to build it, add --build or remove "image"';
      this.#diagnostics.lost(build.place, 'build', instead);
    }
    this.#keys(value, '', parts);
    this.#rules(name, value, parts);
    if (image === undefined && build !== undefined) {
      const text = `"image" is missing; build the image and push it to a registry, then set image: REGISTRY/${name}`;
      this.#diagnostics.wrong(place, text);
      parts.set('image', { place, value: textAt(place, name) });
    }
    return nested(place, parts);
  }

  /** Hands each key to what the table says of it. */
  #keys(tree: Tree, above: string, parts: Map<string, Entry>): void {
    const inOrder = [...entriesOf(tree)].toSorted(
      ([a], [b]) => Number(a === 'deploy') - Number(b === 'deploy'),
    );
    for (const [key, entry] of inOrder) {
      if (key.startsWith('x-')) continue;
      const path = `${above}${key}`;
      const support = Object.hasOwn(SERVICE_KEYS, path) ? SERVICE_KEYS[path] : undefined;
      if (support?.kind === 'same') parts.set(support.key, entry);
      else if (support?.kind === 'refused') {
        if (isBlank(entry.value) || support.except?.includes(wordOf(entry.value) ?? '')) continue;
        this.#diagnostics.wrong(
          entry.place,
          `cannot apply "${path}": it is not supported; remove it, and ${support.instead}`,
        );
      } else if (support?.kind === 'lost') {
        if (isBlank(entry.value)) continue;
        if (path === 'runtime' && !PLAIN_RUNTIME.test(wordOf(entry.value) ?? ''))
          this.#diagnostics.unenforced(entry.place, path, `remove it, ${support.instead}`);
        else this.#diagnostics.lost(entry.place, path, support.instead);
      } else if (support === undefined && isAbove(path) && entry.value.kind !== 'text') {
        this.#keys(entry.value, `${path}.`, parts);
      } else if (support === undefined) {
        const known = Object.keys(SERVICE_KEYS)
          .filter((each) => each.startsWith(above))
          .map((each) => each.slice(above.length).split('.', 1)[0] ?? '');
        const meant = PLACES.get(path);
        const instead = meant === undefined ? undefined : `in a Compose file, use ${meant}`;
        this.#diagnostics.unknown(entry.place, key, known, instead);
      }
    }
  }

  #rules(name: string, service: Tree, parts: Map<string, Entry>): void {
    const { place } = service;
    const at = (key: string): Entry | undefined => entriesOf(service).get(key);
    const put = (key: string, value: Tree, where = at(key)?.place ?? place): void =>
      void parts.set(key, { place: where, value });
    const deploy = at('deploy')?.value;
    const stackLabels = this.#objects.stackLabels(place);
    const image = at('image');
    const ofService = [
      ...stackLabels,
      ...(image === undefined ? [] : [[IMAGE_LABEL, image] as const]),
      ...this.#pullLabel(at('pull_policy')),
    ];
    const deployLabels = entriesOf(deploy).get('labels')?.value;
    put('labels', withEntries(longLabels(deployLabels, place), ofService));
    put('container_labels', withEntries(longLabels(at('labels')?.value, place), stackLabels));
    put('networks', this.#networks(name, service));
    const mounts = [
      ...itemsOf(at('volumes')?.value).map((item) => this.#mount(item)),
      ...itemsOf(at('tmpfs')?.value).map((item) => tmpfsOf(item, this.#diagnostics.notes)),
      ...itemsOf(at('shm_size')?.value).map((item) =>
        textsAt(item.place, { type: 'tmpfs', target: '/dev/shm', size: wordOf(item) ?? '' }),
      ),
    ];
    if (mounts.length > 0) put('volumes', listAt(at('volumes')?.value.place ?? place, mounts));
    for (const kind of ['secrets', 'configs'] as const) {
      const items = itemsOf(at(kind)?.value).map((item) => this.#mounted(kind, item));
      if (items.length > 0) put(kind, listAt(at(kind)?.value.place ?? place, items));
    }
    const ports = at('ports');
    if (ports?.value.kind === 'list') {
      put(
        'ports',
        listAt(
          ports.value.place,
          ports.value.items.flatMap((item) => this.#ports.of(name, item)),
        ),
      );
    } else if (ports !== undefined) parts.set('ports', ports);
    for (const key of ['env_file', 'label_file', 'extra_hosts']) {
      const entry = at(key);
      if (entry !== undefined) parts.set(key, entry);
    }
    const needs = at('depends_on');
    if (needs !== undefined) put('depends_on', this.#needs(needs.value));
    const restart = at('restart');
    const policy = restart && restartOf(restart.value, this.#diagnostics);
    const ofDeploy = parts.get('restart');
    if (ofDeploy) parts.set('restart', { ...ofDeploy, value: restartPolicyOf(ofDeploy.value) });
    else if (policy !== undefined) put('restart', policy);
    this.#privileges(service, parts);
    this.#warnOfExtensions(service);
    placementRules(deploy, parts);
    jobRule(parts);
    for (const [key, entry] of entriesOf(at('x-skein')?.value)) {
      if (LOWERED_OWN_KEYS.includes(key)) parts.set(key, entry);
      else if (!OWN_KEYS.includes(key)) this.#diagnostics.unknown(entry.place, key, OWN_KEYS);
    }
  }

  /** What its programs may do, and as whom. */
  #privileges(service: Tree, parts: Map<string, Entry>): void {
    const options = entriesOf(service).get('security_opt');
    const isPrivileged = isTrue(entriesOf(service).get('privileged')?.value);
    const kept = itemsOf(options?.value).filter((item) => {
      const option = wordOf(item) ?? '';
      if (SECURITY_OPTION.test(option)) return true;
      if (item.kind === 'entries' || item.kind === 'list') {
        const text =
          '"security_opt": expected an option without spaces, such as no-new-privileges:true';
        this.#diagnostics.wrong(item.place, text);
        return false;
      }
      if (option === '' || (DEFAULT_OPTION.test(option) && !isPrivileged)) return false;
      if (LOOSENING_OPTION.test(option))
        this.#diagnostics.lost(
          item.place,
          'security_opt',
          "set it in the Docker Engine's configuration",
        );
      else this.#diagnostics.unenforced(item.place, option, 'correct or remove it');
      return false;
    });
    if (options !== undefined && kept.length > 0) {
      parts.set('security_opt', { ...options, value: listAt(options.value.place, kept) });
    }
    const credentials = entriesOf(service).get('credential_spec');
    if (credentials === undefined) return;
    const value = this.#credentials(credentials.value);
    parts.set('credential_spec', { ...credentials, value });
  }

  /** Of habits from a single machine that lead nowhere here. */
  #warnOfExtensions(service: Tree): void {
    const services = entriesOf(entriesOf(this.#file).get('services')?.value);
    for (const item of itemsOf(entriesOf(service).get('links')?.value)) {
      const [linked = ''] = (wordOf(item) ?? '').split(':');
      if (services.has(linked)) continue;
      this.#diagnostics.lost(
        item.place,
        'links',
        `"${linked}" is not defined under the top-level services`,
      );
    }
  }

  #pullLabel(entry: Entry | undefined): readonly (readonly [string, Entry])[] {
    if (entry === undefined) return [];
    const { place } = entry;
    const policy = PULL_POLICIES.get(wordOf(entry.value) ?? '');
    if (policy !== undefined) return [[PULL_LABEL, { place, value: textAt(place, policy) }]];
    this.#diagnostics.lost(
      place,
      'pull_policy',
      'use always, missing or never; each deploy checks the tag',
    );
    return [];
  }

  #credentials(tree: Tree): Tree {
    const config = entriesOf(tree).get('config');
    const name = wordOf(config?.value);
    if (config === undefined || name === undefined) return tree;
    const value = textAt(config.place, this.#objects.reference('configs', name, config.place));
    return withEntries(tree, [['config', { ...config, value }]]);
  }

  /** What else others call this one: its container's name, and what stands in their `links`, as `db:mysql`. */
  #otherNames(name: string): readonly Tree[] {
    const services = entriesOf(entriesOf(this.#file).get('services')?.value);
    const ofContainer = entriesOf(services.get(name)?.value).get('container_name')?.value;
    const called = wordOf(ofContainer) === name ? [] : itemsOf(ofContainer);
    return [...called, ...(this.#links.get(name) ?? []).map(({ alias }) => alias)];
  }

  #needs(needs: Tree): Tree {
    if (needs.kind !== 'entries') return needs;
    const services = entriesOf(entriesOf(this.#file).get('services')?.value);
    const found = [...needs.entries].filter(([name, { place, value }]) => {
      const isLoose = textOf(value, 'required') === 'false';
      if (!services.has(name) && !isLoose)
        this.#diagnostics.missing(place, name, 'services', services);
      return services.has(name);
    });
    const named = found.map(([name, { place, value }]): readonly [string, Entry] => {
      const restart = entriesOf(value).get('restart');
      if (restart === undefined) return [this.#objects.scoped(name), { place, value }];
      const why = 'running tasks are not restarted when a dependency restarts';
      if (isTrue(restart.value)) this.#diagnostics.lost(restart.place, 'restart', why);
      const kept = [...entriesOf(value)].filter(([key]) => key !== 'restart');
      return [this.#objects.scoped(name), { place, value: entriesAt(value.place, kept) }];
    });
    return entriesAt(needs.place, named);
  }

  #networks(name: string, service: Tree): Tree {
    const { place } = service;
    const mode = entriesOf(service).get('network_mode');
    const word = wordOf(mode?.value) ?? '';
    if (word === 'none' || joinsContainer(word)) return listAt(place, []);
    if (mode !== undefined && PREDEFINED.includes(word)) {
      return listAt(mode.place, [textAt(mode.place, word)]);
    }
    if (mode !== undefined && !isBlank(mode.value))
      this.#diagnostics.lost(mode.place, 'network_mode', 'use networks');
    const found = entriesOf(service).get('networks')?.value;
    if (found !== undefined && found.kind !== 'entries' && found.kind !== 'nothing') return found;
    const nothing: Entry = { place, value: { kind: 'nothing', place } };
    const named = entriesOf(found).size === 0 ? new Map([['default', nothing]]) : entriesOf(found);
    return entriesAt(
      place,
      [...named].map(([key, entry]) => {
        const real = this.#objects.reference('networks', key, entry.place);
        if (PREDEFINED.includes(real)) return [real, entry];
        const parts = [...entriesOf(entry.value)].filter(([part, { place: where }]) => {
          const isKept = ['aliases', 'driver_opts'].includes(part);
          if (!isKept && part !== 'ipv4_address')
            this.#diagnostics.lost(
              where,
              part,
              'a network takes aliases, driver_opts and ipv4_address',
            );
          return isKept;
        });
        const aliases = itemsOf(entriesOf(entry.value).get('aliases')?.value);
        const others = this.#otherNames(name);
        const all = listAt(entry.place, [...aliases, textAt(entry.place, name), ...others]);
        this.#budget.spend(entry.place, sizeOf(all));
        const value = entriesAt(entry.place, [
          ...parts,
          ['aliases', { place: entry.place, value: all }],
        ]);
        return [real, { place: entry.place, value }];
      }),
    );
  }

  #mount(item: Tree): Tree {
    return mountOf(item, {
      diagnostics: this.#diagnostics.notes,
      volume: (key) => {
        if (key.includes('/')) {
          this.#diagnostics.wrong(
            item.place,
            `"${key}" is not a volume name; for a directory, use ./${key}`,
          );
          return [];
        }
        const name = this.#objects.reference('volumes', key, item.place);
        const source = ['source', { place: item.place, value: textAt(item.place, name) }] as const;
        const volume = this.#objects.volumes.get(key)?.value;
        if (volume !== undefined) this.#budget.spend(item.place, sizeOf(volume));
        const brought = entriesOf(volume);
        return [source, ...[...brought].filter(([part]) => part !== 'external')];
      },
    });
  }

  /** A secret or config where a service reads it: under the short name, unless it says otherwise. */
  #mounted(kind: 'secrets' | 'configs', item: Tree): Tree {
    const key = wordOf(item) ?? textOf(item, 'source');
    if (key === undefined) return item;
    const { place } = item;
    const source = textAt(place, this.#objects.reference(kind, key, place));
    const target = textAt(place, key);
    const mode = entriesOf(item).get('mode');
    return entriesAt(place, [
      ['target', { place, value: target }],
      ...entriesOf(item),
      ...(mode === undefined ? [] : [['mode', { ...mode, value: octal(mode.value) }] as const]),
      ['source', { place, value: source }],
    ]);
  }
}

/** `false`, nothing and the like ask for what is so anyway. */
const isBlank = (value: Tree): boolean =>
  value.kind === 'nothing' ||
  ['', 'false'].includes(wordOf(value) ?? 'something') ||
  (value.kind === 'list' && value.items.length === 0) ||
  (value.kind === 'entries' && value.entries.size === 0);

function placementRules(deploy: Tree | undefined, parts: Map<string, Entry>): void {
  const preferences = entriesOf(entriesOf(deploy).get('placement')?.value).get('preferences');
  if (preferences !== undefined) {
    const spread = itemsOf(preferences.value).map(
      (item) => entriesOf(item).get('spread')?.value ?? item,
    );
    parts.set('spread', { ...preferences, value: listAt(preferences.place, spread) });
  }
  const reserved = entriesOf(entriesOf(deploy).get('resources')?.value).get('reservations')?.value;
  const generic = entriesOf(reserved).get('generic_resources');
  if (generic === undefined) return;
  const kinds = itemsOf(generic.value).map((item) => {
    const spec = entriesOf(item).get('discrete_resource_spec')?.value ?? item;
    const value = entriesOf(spec).get('value')?.value ?? spec;
    return [textOf(spec, 'kind') ?? '', { place: item.place, value }] as const;
  });
  const value = entriesAt(generic.place, kinds);
  parts.set('resources.reservations.generic', { ...generic, value });
}

/** All tasks of a job run at once, as with Docker. */
function jobRule(parts: Map<string, Entry>): void {
  const replicas = parts.get('replicas');
  if (wordOf(parts.get('mode')?.value) === 'replicated-job' && replicas !== undefined) {
    parts.set('max_concurrent', replicas);
  }
}
