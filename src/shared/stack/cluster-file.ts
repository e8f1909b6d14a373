/**
 * The cluster file: one YAML file that says what a cluster is made of and what runs on it.
 *
 * Reading it either gives the whole wish, checked as the manager would check it, or every problem at
 * once, each with its line and column.
 */
import { ipv6OnlyProblem, networkProblems } from '../model/checks/network-checks.ts';
import { serviceProblems } from '../model/checks/service-checks.ts';
import { circlesAmong, circleText } from '../model/depends-on.ts';
import { NetworkSpec, type ServiceSpec } from '../wire/gen/specs.ts';
import { Driver } from '../wire/gen/types.ts';
import { containerOf, withContainer } from '../spec/edit.ts';
import { emptySpec, modeFor } from '../spec/modes.ts';
import { offeredResourcesOf } from '../spec/syntax/container-settings.ts';
import { integerOf, SyntaxProblem } from '../spec/syntax/problem.ts';
import { bytesOf, nanoCpusOf } from '../spec/syntax/quantities.ts';
import { nearest } from '../spec/syntax/words.ts';
import type { UnsetValue } from './unset.ts';
import type { ServiceVariables } from './variable-uses.ts';
import type { MountOptions } from './compose/mount-options.ts';
import type { Build } from './build.ts';
import { nameFrom } from './cluster-name.ts';
import { Outside, type FileContext } from './outside.ts';
import { ConfigError, PROBLEMS_MAX } from './problems.ts';
import {
  CLUSTER,
  type ClusterShape,
  type NetworkShape,
  type Pairs,
  type PayloadShape,
  type ServiceShape,
  type WorkerShape,
} from './schema.ts';
import { configTextsIn, scriptsIn } from './scripts.ts';
import { withImpliedRollback } from '../model/services/routed-updates.ts';
import { writeService } from './service-keys.ts';
import { SpecWriter } from './spec-writer.ts';
import { textOf } from './source/encoding.ts';
import { shortFormsIn, withVariables } from './source/interpolation.ts';
import { isNames } from './source/shapes.ts';
import { isExtension } from './source/shapes.ts';
import { typographyIn } from './source/typography.ts';
import {
  type Path,
  type SourcePosition,
  placeOf,
  type Problem,
  type Tree,
  treeAt,
} from './source/tree.ts';
import { treeOf } from './source/yaml.ts';
import { CLUSTER_LABEL } from './labels.ts';
import {
  type VolumeProtection,
  volumeProtectionsOf,
  type VolumeSetting,
  volumeSettingsOf,
} from './volume-settings.ts';
import type { StackPolicy } from '../model/data/stack-policy.ts';
import { LABELS } from '../model/labels/table.ts';

type Labels = Readonly<Record<string, string>>;

export type DesiredWorker = {
  readonly name: string;
  /** As `--executor` takes it; undefined if the file names none. */
  readonly executor: string | undefined;
  readonly labels: Labels;
  readonly engineLabels: Labels;
  /** As `--cpus`, `--memory` and `--generic-node-resources` take them. */
  readonly cpus: string | undefined;
  readonly memory: string | undefined;
  readonly generic: string | undefined;
};

/** A secret or a config. */
export type DesiredPayload = {
  readonly name: string;
  readonly data: Uint8Array;
  /** Such as `the file ./key`, for errors. */
  readonly source?: string;
  /** The stored secret to keep using. The data is then empty. */
  readonly storedId?: string;
  readonly labels: Labels;
  /** Who fills in the templates that it holds: `golang`, or nobody. */
  readonly templateDriver: string | undefined;
  /** The plugin that has a secret's data, which is empty here then. */
  readonly driver: Driver | undefined;
};

/** The label that everything of a file carries, and by which it is found again. */
export type Owner = { readonly label: string; readonly value: string };

export type DesiredCluster = {
  readonly name: string;
  readonly owner: Owner;
  readonly manager: {
    readonly listen: string | undefined;
    readonly advertise: string | undefined;
    readonly availability: 'active' | 'pause' | 'drain';
    readonly executor: string | undefined;
  };
  readonly workers: readonly DesiredWorker[];
  readonly networks: readonly NetworkSpec[];
  readonly volumes: readonly VolumeSetting[];
  readonly volumeProtections?: readonly VolumeProtection[];
  /** The backups and copies of all volumes, from a Compose file's top-level `x-skein`. */
  readonly stackPolicy?: StackPolicy;
  readonly secrets: readonly DesiredPayload[];
  readonly configs: readonly DesiredPayload[];
  /** Networks, secrets and configs are named, not yet found. */
  readonly services: readonly ServiceSpec[];
  /** Images of Compose services that have a `build` key, as the file spells them. */
  readonly builtImages?: readonly string[];
  /** Images to build. Until then, the specs of their services name the local image. */
  readonly builds?: readonly Build[];
  /** Host paths that a Compose file binds in short form. Compose creates them if they are missing. */
  readonly shortBindSources?: readonly string[];
  readonly mountOptions?: readonly MountOptions[];
  readonly unsetValues?: readonly UnsetValue[];
  readonly serviceVariables?: readonly ServiceVariables[];
  /** Set if the files have `x-skein.variables: cluster`. */
  readonly usesStoredVariables?: true;
  /** By the service's name. */
  readonly composeOnly?: Readonly<Record<string, ComposeOnly>>;
  /** The profiles of the services that are left out because none of them is active, by the services' names. */
  readonly inactiveProfiles?: Readonly<Record<string, readonly string[]>>;
  /** `x-skein.context` of a Compose file. */
  readonly context?: string;
  /** What may have been meant otherwise, to be shown. */
  readonly notes: readonly Problem[];
};

/** What a Compose file says of a service, and only Compose's defaults apply. */
export type ComposeOnly = {
  /** The linked services, by their names in the cluster. */
  readonly links: readonly string[];
  readonly domainName: string | undefined;
  /** Its `ipv4_address` on each network that has one. */
  readonly addresses: readonly string[];
  /** The published ports whose address is `0.0.0.0`. */
  readonly ipv4Ports: PortRanges;
  /** The same for `::`. */
  readonly ipv6Ports?: PortRanges;
  /** The items of `expose`. */
  readonly exposed: readonly string[];
  /** It has `build`, or the image that another service builds. */
  readonly isBuilt?: boolean;
  /** Unless Skein builds the image for it. */
  readonly platform: string | undefined;
  /** It has an `update_config` without a `failure_action`. */
  readonly omitsFailureAction: boolean;
  /** It has an `update_config` without an `order`. */
  readonly omitsOrder: boolean;
  /** Its `entrypoint` is `[]` or `""`. */
  readonly clearsEntrypoint?: boolean;
  /** Its `command` and `entrypoint` strings as Compose splits them, by the fields of a container's spec. */
  readonly words?: { readonly args?: readonly string[]; readonly command?: readonly string[] };
  /** The names in its `environment` that have no value, sorted. */
  readonly unsetVariables?: readonly string[];
};

/**
 * @param path the file's own name, for errors and for files that it names
 * @throws ConfigError with everything that is wrong
 */
export function readClusterFile(
  bytes: Uint8Array,
  path: string,
  around: FileContext,
): DesiredCluster {
  const parsed = treeOf(textOf(bytes, path), path);
  if (parsed.isBroken) throw new ConfigError(parsed.problems);
  const problems = [...parsed.problems, ...servicesProblems(parsed.tree)];
  const outside = new Outside(path, around, problems);
  const written = withoutAsides(parsed.tree);
  const notes: Problem[] = [...typographyIn(written)];
  const tree = withOutside(written, outside, notes);
  return { ...desiredIn(tree, { path, outside, problems }), notes };
}

type Reading = {
  readonly path: string;
  readonly outside: Outside;
  /** What is wrong already. */
  readonly problems: Problem[];
  /** Adds to a service what the cluster file has no keys for, before the service is validated. */
  readonly extend?: (spec: ServiceSpec) => ServiceSpec;
};

/** What a tree in the words of the cluster file wishes. @throws ConfigError with everything that is wrong */
export function desiredIn(tree: Tree, reading: Reading): Omit<DesiredCluster, 'notes'> {
  const { problems } = reading;
  const shape = CLUSTER.read(tree, { name: '', place: tree.place, problems });
  if (shape === undefined) throw new ConfigError(problems);
  const desired = new Reader({ ...reading, tree }).desiredOf(shape);
  if (problems.length > 0) throw new ConfigError(problems);
  return desired;
}

/** With its variables. A config that has others, or none of ours, stays whole, and a note says so. */
function withOutside(tree: Tree, outside: Outside, notes: Problem[]): Tree {
  const kept = scriptsIn(tree);
  const configs = configTextsIn(tree);
  for (const note of shortFormsIn(tree, kept, outside.isSetHere)) notes.push(note);
  return withVariables(tree, ({ place }) => outside.variablesAt(place), {
    kept,
    otherwise: (text, problem) => {
      if (!configs.has(text)) return undefined;
      notes.push({
        ...text.place,
        text: `variables in this config are not interpolated: ${problem}`,
      });
      return text;
    },
  });
}

/** Keys that begin with `x-` hold what aliases refer to; they count only where that is. */
function withoutAsides(tree: Tree): Tree {
  if (tree.kind !== 'entries') return tree;
  const entries = [...tree.entries].filter(([key]) => !isExtension(key));
  return { ...tree, entries: new Map(entries) };
}

/** An emptied file would remove every service of a running cluster: that has to be said. */
export function servicesProblems(tree: Tree): readonly Problem[] {
  if (tree.kind !== 'entries' && tree.kind !== 'nothing') return [];
  const services = tree.kind === 'entries' ? tree.entries.get('services') : undefined;
  if (services !== undefined && services.value.kind !== 'nothing') return [];
  const text = '"services" is empty; use "services: {}" for a cluster without services';
  return [{ ...(services?.place ?? tree.place), text }];
}

const WORKERS_MAX = 200;

/** Stands in for an image that is missing, so that the rest of the service is checked all the same. */
const UNKNOWN_IMAGE = 'unknown';

const isList = (value: unknown): value is readonly unknown[] => Array.isArray(value);

/** Networks that every engine has. */
const PREDEFINED_NETWORKS = ['host', 'bridge', 'none', 'ingress'];

/** Where a part of a spec stands in the file. */
const KEYS: Readonly<Record<string | number, string>> = {
  image: 'image',
  env: 'environment',
  hostname: 'hostname',
  mounts: 'volumes',
  healthcheck: 'healthcheck',
  secrets: 'secrets',
  configs: 'configs',
  placement: 'constraints',
  resources: 'resources',
  restart: 'restart',
  update: 'update',
  ports: 'ports',
  mode: 'mode',
};

class Reader {
  readonly #reported = new Set<string>();
  readonly #path: string;
  readonly #tree: Tree;
  readonly #outside: Outside;
  readonly #problems: Problem[];
  readonly #extend: Reading['extend'];

  constructor(options: Reading & { readonly tree: Tree }) {
    this.#extend = options.extend;
    this.#path = options.path;
    this.#tree = options.tree;
    this.#outside = options.outside;
    this.#problems = options.problems;
  }

  desiredOf(shape: ClusterShape): Omit<DesiredCluster, 'notes'> {
    const { listen, advertise, availability, executor } = shape.manager ?? {};
    const cluster = shape.name ?? nameFrom(this.#path);
    return {
      name: cluster,
      owner: { label: CLUSTER_LABEL, value: cluster },
      manager: {
        listen,
        advertise,
        availability: availability ?? 'drain',
        executor: executor ?? ((availability ?? 'drain') === 'drain' ? 'none' : undefined),
      },
      workers: this.#workers(shape),
      networks: this.#networks(shape),
      volumes: volumeSettingsOf(shape, (path, text) => this.#problem(['volumes', ...path], text)),
      volumeProtections: volumeProtectionsOf(shape, (path, text) =>
        this.#problem(['volumes', ...path], text),
      ),
      secrets: this.#payloads(shape, 'secrets'),
      configs: this.#payloads(shape, 'configs'),
      services: this.#services(shape),
    };
  }

  #services(shape: ClusterShape): readonly ServiceSpec[] {
    const services = [...(shape.services ?? [])].flatMap(([name, service]) =>
      service === undefined ? [] : [this.#service(name, service, shape)],
    );
    this.#circles(services);
    return services;
  }

  #problem(path: Path, text: string): void {
    const key = `${path.join('\n')}\n${text}`;
    if (this.#reported.has(key)) return;
    this.#reported.add(key);
    this.#problems.push({ ...placeOf(this.#tree, path), text });
  }

  #nearest(name: string, known: ReadonlyMap<string, unknown>): string | undefined {
    return this.#problems.length > PROBLEMS_MAX ? undefined : nearest(name, [...known.keys()]);
  }

  /** Runs `read`; a problem with the value stands at `path`. */
  #at<T>(path: Path, read: () => T, otherwise: T): T {
    try {
      return read();
    } catch (error) {
      if (!(error instanceof SyntaxProblem)) throw error;
      this.#problem(path, error.message);
      return otherwise;
    }
  }

  #labels(pairs: Pairs | undefined, path: Path): Labels {
    if (pairs === undefined) return {};
    if (isNames(pairs)) {
      return Object.fromEntries([...pairs].map(([key, value]) => [key, value ?? '']));
    }
    return Object.fromEntries(
      pairs.map((pair = '', at) => {
        const [key = '', ...rest] = pair.split('=');
        if (key === '') this.#problem([...path, at], `"${pair}" has no name; use NAME=VALUE`);
        return [key, rest.join('=')];
      }),
    );
  }

  #workers({ workers = '1' }: ClusterShape): readonly DesiredWorker[] {
    const taken = new Set<string>();
    return this.#workerShapes(workers).map((item, at) => {
      const path = isList(workers) ? ['workers', at] : ['workers'];
      const name = item.name ?? `worker-${at + 1}`;
      if (!/^[A-Za-z0-9][A-Za-z0-9.-]{0,62}$/.test(name)) {
        this.#problem(
          [...path, 'name'],
          `"${name}" is not a host name; use a name such as worker-1`,
        );
      }
      if (taken.has(name)) this.#problem([...path, 'name'], `duplicate worker name "${name}"`);
      taken.add(name);
      const { executor } = item;
      if (executor !== undefined && !/^(auto|docker|process|simulated(:\d+)?)$/.test(executor)) {
        const text = `"${executor}" is not an executor; use auto, docker, process or simulated`;
        this.#problem([...path, 'executor'], text);
      }
      return {
        name,
        executor,
        labels: this.#labels(item.labels, [...path, 'labels']),
        engineLabels: this.#labels(item.engine_labels, [...path, 'engine_labels']),
        ...this.#offer(item.resources, [...path, 'resources']),
      };
    });
  }

  #workerShapes(workers: NonNullable<ClusterShape['workers']>): readonly WorkerShape[] {
    if (isList(workers)) return workers.map((worker) => worker ?? {});
    const { count = '1', ...each } = typeof workers === 'string' ? { count: workers } : workers;
    const path = typeof workers === 'string' ? ['workers'] : ['workers', 'count'];
    const length = this.#at(path, () => integerOf(count, 0, WORKERS_MAX), 0);
    return Array.from({ length }, () => each);
  }

  #offer(
    resources: WorkerShape['resources'],
    path: Path,
  ): Pick<DesiredWorker, 'cpus' | 'memory' | 'generic'> {
    const { cpus, memory } = resources ?? {};
    const kinds = [...(resources?.generic ?? [])].flatMap(([kind, value = []]) =>
      (isList(value) ? value : [value]).map((name) => `${kind}=${name}`),
    );
    const generic = kinds.length === 0 ? undefined : kinds.join(',');
    if (cpus !== undefined) this.#at([...path, 'cpus'], () => nanoCpusOf(cpus), 0);
    if (memory !== undefined) this.#at([...path, 'memory'], () => bytesOf(memory), 0);
    if (generic !== undefined)
      this.#at([...path, 'generic'], () => offeredResourcesOf(generic), []);
    return { cpus, memory, generic };
  }

  #networks(shape: ClusterShape): readonly NetworkSpec[] {
    return [...(shape.networks ?? [])].flatMap(([name, network]) => {
      if (network === undefined || network.external === true) return [];
      const spec = this.#network(name, network);
      for (const { text } of networkProblems(spec)) this.#problem(['networks', name], text);
      const ipv6Only = ipv6OnlyProblem(spec.ipam);
      if (ipv6Only !== '') this.#problem(['networks', name, 'subnet'], ipv6Only);
      return [spec];
    });
  }

  #network(name: string, network: NetworkShape): NetworkSpec {
    const { subnet = '', gateway = '', ip_range: range = '' } = network;
    const hasAddresses = subnet !== '' || gateway !== '' || range !== '';
    return NetworkSpec.create({
      annotations: { name, labels: this.#labels(network.labels, ['networks', name, 'labels']) },
      driverConfig: {
        name: network.driver ?? 'overlay',
        options: Object.fromEntries(
          [...(network.driver_opts ?? [])].map(([key, value = '']) => [key, value]),
        ),
      },
      internal: network.internal ?? false,
      attachable: network.attachable ?? false,
      ipam: hasAddresses
        ? { driver: { name: 'default' }, configs: [{ subnet, gateway, range }] }
        : undefined,
    });
  }

  #payloads(shape: ClusterShape, kind: 'secrets' | 'configs'): readonly DesiredPayload[] {
    return [...(shape[kind] ?? [])].flatMap(([name, payload]) => {
      if (payload === undefined || payload.external === true) return [];
      const data = this.#payload(payload, [kind, name]);
      const labels = this.#labels(payload.labels, [kind, name, 'labels']);
      const { file, environment, template_driver: templateDriver } = payload;
      const source = file ? `the file ${file}` : environment && `the variable ${environment}`;
      return {
        name,
        data,
        labels,
        templateDriver,
        driver: driverOf(payload),
        ...(source && { source }),
      };
    });
  }

  #payload(payload: PayloadShape, path: Path): Uint8Array {
    const { file, content, environment } = payload;
    const empty = new Uint8Array();
    const sources = ['file', 'content', 'environment'].map((source) =>
      treeAt(this.#tree, [...path, source]),
    );
    if (sources.some((source) => source?.kind === 'wrong')) return empty;
    const count = sources.filter((source) => source !== undefined).length;
    if (driverOf(payload) !== undefined) {
      if (count > 0)
        this.#problem(
          path,
          '"driver" cannot be combined with file, content or environment; remove one of them',
        );
      return empty;
    }
    if (count !== 1) {
      this.#problem(path, 'set exactly one of file, content and environment, or external: true');
      return empty;
    }
    if (content !== undefined) return Buffer.from(content);
    const place = placeOf(this.#tree, path);
    const [key, read] =
      environment === undefined
        ? ['file', () => this.#outside.file(file ?? '', place)]
        : ['environment', () => Buffer.from(this.#variable(environment, place))];
    return this.#at([...path, key], read, empty);
  }

  #variable(name: string, place: SourcePosition): string {
    const value = this.#outside.variablesAt(place).valueOf(name);
    if (value !== undefined) return value;
    throw new SyntaxProblem(`the environment variable ${name} is not set; set it and try again`);
  }

  #service(name: string, shape: ServiceShape, cluster: ClusterShape): ServiceSpec {
    const above = ['services', name];
    const mode = shape.mode ?? modeFor(shape.schedule);
    const writer = new SpecWriter(emptySpec(name, 'replicated'), (path, text) =>
      this.#problem([...above, ...path], text),
    );
    writer.edit(['mode'], () => emptySpec(name, mode));
    writer.edit(['image'], (spec) => withContainer(spec, { image: shape.image ?? UNKNOWN_IMAGE }));
    const needs = this.#needs(shape, cluster, [...above, 'depends_on']);
    writeService(
      writer,
      { ...shape, depends_on: needs },
      this.#outside,
      placeOf(this.#tree, above),
    );
    const written = this.#extend?.(writer.spec) ?? writer.spec;
    const spec =
      shape.update?.failure_action === undefined ? withImpliedRollback(written) : written;
    this.#references(spec, cluster, above);
    for (const { path, text } of serviceProblems(withPlaceholders(spec))) {
      const key = path.map((part) => KEYS[part]).find((each) => each !== undefined);
      this.#problem(key === undefined ? above : [...above, key], text);
    }
    return spec;
  }

  /** Without services that the file lacks and may lack. */
  #needs(
    { depends_on: needs }: ServiceShape,
    { services }: ClusterShape,
    path: Path,
  ): ServiceShape['depends_on'] {
    if (needs === undefined) return undefined;
    const known = services ?? new Map<string, never>();
    const refuse = (name: string, at: number | string): void => {
      const meant = this.#nearest(name, known);
      const hint =
        meant === undefined
          ? 'to depend on a service that is already in the cluster, set ' +
            `the label ${LABELS.dependsOn.key}${name}: healthy`
          : `did you mean "${meant}"?`;
      this.#problem([...path, at], `"${name}" is not defined under services; ${hint}`);
    };
    if (!isNames(needs)) {
      for (const [at, text = ''] of needs.entries()) {
        const [name = ''] = text.split(':');
        if (name !== '' && !known.has(name)) refuse(name, at);
      }
      return needs;
    }
    const kept = [...needs].filter(([name, need]) => {
      if (known.has(name)) return true;
      if (need?.required !== false) refuse(name, name);
      return false;
    });
    return new Map(kept);
  }

  /** Tells of services that wait for each other, each circle once. */
  #circles(services: readonly ServiceSpec[]): void {
    for (const circle of circlesAmong(services.map(({ annotations }) => annotations))) {
      const text = `circular dependency: ${circleText(circle)}`;
      this.#problem(['services', circle[0], 'depends_on'], text);
    }
  }

  #references(spec: ServiceSpec, cluster: ClusterShape, above: Path): void {
    const { secrets, configs } = containerOf(spec);
    const used = {
      networks: spec.task.networks.map(({ target }) => target),
      secrets: secrets.map(({ secretName }) => secretName),
      configs: configs.map(({ configName }) => configName),
    };
    for (const kind of ['networks', 'secrets', 'configs'] as const) {
      const known = cluster[kind] ?? new Map<string, never>();
      for (const [at, name] of used[kind].entries()) {
        if (known.has(name) || (kind === 'networks' && PREDEFINED_NETWORKS.includes(name)))
          continue;
        const meant = this.#nearest(name, known);
        const hint =
          meant === undefined
            ? `declare it under ${kind} (with "external: true" if it already exists in the cluster)`
            : `did you mean "${meant}"?`;
        this.#problem([...above, kind, at], `"${name}" is not defined under ${kind}; ${hint}`);
      }
    }
  }
}

/** With ids, so that only what the file itself has wrong is found. */
function withPlaceholders(spec: ServiceSpec): ServiceSpec {
  const { secrets, configs } = containerOf(spec);
  return withContainer(spec, {
    secrets: secrets.map((item) => ({ ...item, secretId: item.secretName })),
    configs: configs.map((item) => ({ ...item, configId: item.configName })),
  });
}

/** The plugin that the file names for a secret. */
function driverOf(payload: PayloadShape): Driver | undefined {
  if (!('driver' in payload) || payload.driver === undefined) return undefined;
  const options = [...(payload.driver_opts ?? [])].map(([key, value = '']) => [key, value]);
  return Driver.create({ name: payload.driver, options: Object.fromEntries(options) });
}

export type PortRanges = readonly (readonly [first: number, last: number])[];
