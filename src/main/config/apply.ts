/**
 * Brings a cluster to what its file says. Objects carry the cluster's name as a label; what carries it
 * and is no longer in the file is removed, and what is as wished is left alone.
 */
import { randomBytes } from 'node:crypto';
import { bytesEqual, deepEqual } from '../../shared/kit/deep-equal.ts';
import type { Config, Node, Secret, Service } from '../../shared/wire/gen/objects.ts';
import { needsOf } from '../../shared/model/depends-on.ts';
import { type ConfigSpec, NetworkSpec, ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { Driver } from '../../shared/wire/gen/types.ts';
import { CommandError } from '../cli/command-error.ts';
import type { Control } from '../../shared/client/cluster.ts';
import type { Waited } from '../cli/wait.ts';
import { containerOf, withContainer, withPlacement, withTask } from '../../shared/spec/edit.ts';
import { withNetworkNames, withReferences } from '../../shared/client/references.ts';
import { IMAGE_LABEL, stackOf, withoutOwner } from '../../shared/stack/labels.ts';
import { Code, hasCode } from '../../shared/rpc/errors.ts';
import type { Applied, Change } from './changes.ts';
import type { ClusterWish, PayloadWish } from '../../shared/stack/cluster-file.ts';
import {
  DIGEST_LABEL,
  digestOf,
  fileName,
  holds,
  NAME_LABEL,
  namesTaken,
  relabelled,
  withVersions,
} from '../../shared/client/versions.ts';
import { differencesOf } from '../../shared/client/differences.ts';
import { tasksHaveToEnd } from './ending.ts';
import { keepStoredForm } from '../../shared/client/stored-form.ts';
import { referencesInUse } from './references-in-use.ts';

type Labels = Readonly<Record<string, string>>;
type Spec = { readonly annotations: { readonly name: string; readonly labels: Labels } };

const labelsOf = ({ spec }: { readonly spec: Spec }): Labels => spec.annotations.labels;

export class Application {
  readonly #control: Control;
  readonly #wish: ClusterWish;
  readonly #isWhole: boolean;
  readonly #changes: Change[] = [];
  /** Ids of services that are no more. */
  readonly #removed: string[] = [];

  /** @param isWhole whether what the owner has and the file has not is to go */
  constructor(control: Control, wish: ClusterWish, isWhole: boolean) {
    this.#control = control;
    this.#wish = wish;
    this.#isWhole = isWhole;
  }

  /** Applies the whole file; objects before those that need them, and removals last. */
  async run(): Promise<Applied> {
    await this.#networks();
    const secrets = await this.#secrets();
    const configs = await this.#configs();
    const services = await this.#services(secrets, configs);
    await this.#prune(secrets, configs);
    return { changes: [...this.#changes], services };
  }

  #did(action: Change['action'], kind: Change['kind'], name: string): void {
    this.#changes.push({ action, kind, name });
  }

  #keep(kind: Change['kind'], name: string, why: string): void {
    this.#changes.push({ action: 'kept', kind, name, details: [why] });
  }

  #owned<T extends { readonly spec: Spec }>(objects: readonly T[]): readonly T[] {
    return objects
      .filter((object) => this.#isOwn(object))
      .toSorted((a, b) => a.spec.annotations.name.localeCompare(b.spec.annotations.name));
  }

  /** Whichever kind of file has brought it. */
  #isOwn(object: { readonly spec: Spec }): boolean {
    return stackOf(object) === this.#wish.owner.value;
  }

  /** @throws CommandError when somebody else's object has the name */
  #refuseForeign(kind: string, name: string, found: { readonly spec: Spec } | undefined): void {
    if (found === undefined || this.#isOwn(found)) return;
    const { label, value } = this.#wish.owner;
    throw new CommandError(
      `${kind} ${name} exists and is not of this file (it lacks the label ${label}=${value}); ` +
        'remove it or use another name',
    );
  }

  async #networks(): Promise<void> {
    const present = byName((await this.#control.ListNetworks({})).networks);
    for (const wished of this.#wish.networks) {
      const spec = NetworkSpec.decode(NetworkSpec.encode(this.#labelled(wished)));
      const { name } = spec.annotations;
      const found = present.get(name);
      this.#refuseForeign('network', name, found);
      if (found === undefined) {
        await this.#control.CreateNetwork({ spec });
        this.#did('created', 'network', name);
      } else if (isSameNetwork(found.spec, spec)) this.#did('unchanged', 'network', name);
      else {
        throw new CommandError(
          `network ${name} differs from the file, and a network cannot be changed: ` +
            'give the new one another name, or remove its services and then the network',
        );
      }
    }
  }

  #labelled<S extends Spec>(spec: S, more: Labels = {}): S {
    const { label, value } = this.#wish.owner;
    const labels = { ...spec.annotations.labels, ...more, [label]: value };
    return { ...spec, annotations: { ...spec.annotations, labels } };
  }

  async #secrets(): Promise<ReadonlyMap<string, Secret>> {
    const { secrets } = await this.#control.ListSecrets({});
    const versions = Map.groupBy(this.#owned(secrets), fileName);
    const taken = namesTaken(secrets);
    const found = new Map<string, Secret>();
    for (const wish of this.#wish.secrets) {
      const known = versions.get(wish.name)?.filter(({ spec }) => isKeptAlike(spec, wish));
      const same = await this.#holding(known ?? [], wish);
      if (same !== undefined) {
        found.set(wish.name, same);
        const spec = relabelled(same.spec, wish.labels);
        const secretVersion = same.meta.version;
        if (spec !== undefined) {
          await this.#control.UpdateSecret({ secretId: same.id, secretVersion, spec });
        }
        this.#did(spec === undefined ? 'unchanged' : 'updated', 'secret', wish.name);
        continue;
      }
      const digest = wish.driver === undefined ? { [DIGEST_LABEL]: digestOf(wish.data) } : {};
      const spec = { ...this.#payload(wish, taken, digest), driver: wish.driver };
      const { secret } = await this.#control.CreateSecret({ spec });
      if (secret !== undefined) found.set(wish.name, secret);
      this.#did('created', 'secret', wish.name);
    }
    return found;
  }

  /** The version that holds the wished data. Of one that Docker has made only the manager can tell. */
  async #holding(versions: readonly Secret[], wish: PayloadWish): Promise<Secret | undefined> {
    const { data, driver } = wish;
    if (driver !== undefined) return versions[0];
    const found = versions.find((secret) => holds(labelsOf(secret), data));
    if (found !== undefined) return found;
    for (const secret of versions.filter((each) => labelsOf(each)[DIGEST_LABEL] === undefined)) {
      const { id: secretId, meta, spec } = secret;
      const labels = { ...spec.annotations.labels, [DIGEST_LABEL]: digestOf(data) };
      const labelled = { ...spec, data, annotations: { ...spec.annotations, labels } };
      try {
        // Labels may change, and nothing else: other data is refused.
        const request = { secretId, secretVersion: meta.version, spec: labelled };
        return (await this.#control.UpdateSecret(request)).secret ?? secret;
      } catch (error) {
        if (!hasCode(error, Code.INVALID_ARGUMENT)) throw error;
      }
    }
    return undefined;
  }

  async #configs(): Promise<ReadonlyMap<string, Config>> {
    const { configs } = await this.#control.ListConfigs({});
    const versions = Map.groupBy(this.#owned(configs), fileName);
    const taken = namesTaken(configs);
    const found = new Map<string, Config>();
    for (const wish of this.#wish.configs) {
      const same = versions
        .get(wish.name)
        ?.find(({ spec }) => isKeptAlike(spec, wish) && bytesEqual(spec.data, wish.data));
      if (same !== undefined) {
        found.set(wish.name, same);
        const spec = relabelled(same.spec, wish.labels);
        const configVersion = same.meta.version;
        if (spec !== undefined) {
          await this.#control.UpdateConfig({ configId: same.id, configVersion, spec });
        }
        this.#did(spec === undefined ? 'unchanged' : 'updated', 'config', wish.name);
        continue;
      }
      const { config } = await this.#control.CreateConfig({
        spec: this.#payload(wish, taken, {}),
      });
      if (config !== undefined) found.set(wish.name, config);
      this.#did('created', 'config', wish.name);
    }
    return found;
  }

  /** A new version stands beside the old one, under a name of its own, until no service needs that. */
  #payload(
    wish: PayloadWish,
    taken: ReadonlySet<string>,
    more: Labels,
  ): Spec & Pick<ConfigSpec, 'data' | 'templating'> {
    const isTaken = taken.has(wish.name.toLowerCase());
    const name = isTaken ? `${wish.name}-${randomBytes(4).toString('hex')}` : wish.name;
    const labels = { ...wish.labels, ...more, [NAME_LABEL]: wish.name };
    const templating =
      wish.templateDriver === undefined ? undefined : Driver.create({ name: wish.templateDriver });
    return { ...this.#labelled({ annotations: { name, labels } }), data: wish.data, templating };
  }

  async #services(
    secrets: ReadonlyMap<string, Secret>,
    configs: ReadonlyMap<string, Config>,
  ): Promise<Applied['services']> {
    await this.#freePorts();
    const present = byName((await this.#control.ListServices({})).services);
    const applied: Waited[] = [];
    for (const wished of neededFirst(this.#wish.services)) {
      const { name } = wished.annotations;
      const named = withVersions(this.#labelled(wished), secrets, configs);
      const resolved = await withReferences(this.#control, named);
      const found = present.get(name);
      this.#refuseForeign('service', name, found);
      const id = await this.#service(name, resolved, found);
      const acceptsRollback = this.#changes.at(-1)?.action === 'unchanged';
      applied.push({ id, name, acceptsRollback });
    }
    return applied;
  }

  async #service(name: string, wished: ServiceSpec, found: Service | undefined): Promise<string> {
    if (found === undefined) {
      const { service } = await this.#control.CreateService({ spec: wished });
      this.#did('created', 'service', name);
      return service?.id ?? '';
    }
    const spec = ServiceSpec.decode(
      ServiceSpec.encode(keepStoredForm(withPast(wished, found.spec), found.spec)),
    );
    if (deepEqual(spec, found.spec)) this.#did('unchanged', 'service', name);
    else {
      await this.#control.UpdateService({
        serviceId: found.id,
        serviceVersion: found.meta.version,
        spec,
      });
      const [before, after] = await Promise.all(
        [found.spec, spec].map((each) => withNetworkNames(this.#control, each)),
      );
      const details = before && after ? differencesOf(before, after) : [];
      this.#changes.push({ action: 'updated', kind: 'service', name, details });
    }
    return found.id;
  }

  /** What the owner has and the file has not. */
  async #surplus(): Promise<readonly Service[]> {
    const names = new Set(this.#wish.services.map(({ annotations }) => annotations.name));
    const services = this.#owned((await this.#control.ListServices({})).services);
    return services.filter(({ spec }) => !names.has(spec.annotations.name));
  }

  async #remove(services: readonly Service[]): Promise<void> {
    for (const { id, spec } of services) {
      await this.#control.RemoveService({ serviceId: id });
      this.#removed.push(id);
      this.#did('removed', 'service', spec.annotations.name);
    }
  }

  /** A service that got another name publishes its port again: the old one goes first. */
  async #freePorts(): Promise<void> {
    if (!this.#isWhole) return;
    const wished = new Set(this.#wish.services.flatMap(portsOf));
    const surplus = await this.#surplus();
    await this.#remove(
      surplus.filter(({ spec }) => portsOf(spec).some((port) => wished.has(port))),
    );
  }

  /**
   * Removes old versions of secrets and configs and, when pruning, what the file no longer has. An object stays
   * while a spec, a previous spec or a live task refers to it.
   */
  async #prune(
    secrets: ReadonlyMap<string, Secret>,
    configs: ReadonlyMap<string, Config>,
  ): Promise<void> {
    const control = this.#control;
    const surplus = await this.#surplus();
    if (this.#isWhole) await this.#remove(surplus);
    else {
      const why = 'it is not in the files; --prune removes it';
      for (const { spec } of surplus) this.#keep('service', spec.annotations.name, why);
    }
    const isOver = (object: Secret | Config, now: ReadonlyMap<string, Secret | Config>): boolean =>
      now.get(fileName(object))?.id !== object.id && (this.#isWhole || now.has(fileName(object)));
    const oldSecrets = this.#owned((await control.ListSecrets({})).secrets).filter((secret) =>
      isOver(secret, secrets),
    );
    const oldConfigs = this.#owned((await control.ListConfigs({})).configs).filter((config) =>
      isOver(config, configs),
    );
    const inUse = await this.#inUse([...oldSecrets, ...oldConfigs]);
    const prune = async (
      kind: 'secret' | 'config',
      object: Secret | Config,
      remove: () => Promise<unknown>,
    ): Promise<void> => {
      const { name } = object.spec.annotations;
      const why = inUse.get(object.id);
      if (why === undefined) {
        await remove();
        this.#did('removed', kind, name);
      } else if (!(kind === 'secret' ? secrets : configs).has(fileName(object))) {
        // Only what the file no longer has is reported: keeping an old version is no difference from the file.
        this.#keep(kind, name, why);
      }
    };
    for (const secret of oldSecrets) {
      await prune('secret', secret, () => control.RemoveSecret({ secretId: secret.id }));
    }
    for (const config of oldConfigs) {
      await prune('config', config, () => control.RemoveConfig({ configId: config.id }));
    }
    if (this.#isWhole) await this.#pruneNetworks();
  }

  /** Why objects must stay, by id. Asks the manager only if there are candidates for removal. */
  async #inUse(candidates: readonly unknown[]): Promise<ReadonlyMap<string, string>> {
    if (candidates.length === 0) return new Map();
    return referencesInUse(this.#control, (service) => this.#isOwn(service));
  }

  async #pruneNetworks(): Promise<void> {
    const names = new Set(this.#wish.networks.map(({ annotations }) => annotations.name));
    const networks = this.#owned((await this.#control.ListNetworks({})).networks);
    const surplus = networks.filter(({ spec }) => !names.has(spec.annotations.name));
    if (surplus.length === 0) return;
    await tasksHaveToEnd(this.#control, this.#removed);
    const inUse = await this.#inUse(surplus);
    for (const { id, spec } of surplus) {
      const { name } = spec.annotations;
      const why = inUse.get(id);
      if (why !== undefined) {
        this.#keep('network', name, why);
        continue;
      }
      try {
        await this.#control.RemoveNetwork({ networkId: id });
        this.#did('removed', 'network', name);
      } catch (error) {
        // Tasks of a service that has left it are still being replaced.
        if (!hasCode(error, Code.FAILED_PRECONDITION)) throw error;
        this.#keep('network', name, 'tasks that are being replaced still use it');
      }
    }
  }

  /** Removes networks that were still in use, once all services run as the file says. */
  async finish(): Promise<Applied> {
    const isLeft = this.#changes.some(
      ({ action, kind }) => action === 'kept' && kind === 'network',
    );
    this.#changes.length = 0;
    if (isLeft) await this.#pruneNetworks();
    return { changes: this.#changes.filter(({ action }) => action !== 'kept'), services: [] };
  }
}

/** Services before those that wait for them: so no circle is seen that the file does not have. */
export function neededFirst(services: readonly ServiceSpec[]): readonly ServiceSpec[] {
  const left = new Map(services.map((spec) => [spec.annotations.name, spec]));
  const ordered: ServiceSpec[] = [];
  const take = (spec: ServiceSpec): void => {
    left.delete(spec.annotations.name);
    for (const { name } of needsOf(spec.annotations.labels)) {
      const needed = left.get(name);
      if (needed !== undefined) take(needed);
    }
    ordered.push(spec);
  };
  for (const spec of services) if (left.has(spec.annotations.name)) take(spec);
  return ordered;
}

/**
 * A restart that somebody forced, a login that somebody gave, and the digest and the platforms that Docker found for
 * the image are no difference from the file.
 */
function withPast(wished: ServiceSpec, before: ServiceSpec): ServiceSpec {
  const { image, pullOptions } = containerOf(wished);
  const { image: old, pullOptions: login } = containerOf(before);
  const [now, then] = [wished, before].map(({ annotations }) => annotations.labels[IMAGE_LABEL]);
  const isSame = now !== undefined && now === then && old.startsWith(`${image}@`);
  const pinned = withContainer(wished, {
    image: isSame ? old : image,
    pullOptions: pullOptions ?? login,
  });
  const platforms = before.task.placement?.platforms ?? [];
  const placed = isSame && platforms.length > 0 ? withPlacement(pinned, { platforms }) : pinned;
  return withTask(placed, { forceUpdate: before.task.forceUpdate });
}

/**
 * The labels of its owner may come from another kind of file, and Docker's manager writes into the spec which
 * gateway it has chosen.
 */
function isSameNetwork(found: NetworkSpec, wished: NetworkSpec): boolean {
  const configs = wished.ipam?.configs.map((config, at) => ({
    ...config,
    gateway: config.gateway || (found.ipam?.configs[at]?.gateway ?? ''),
  }));
  const ipam = wished.ipam && { ...wished.ipam, configs: configs ?? [] };
  return deepEqual(withoutOwner(found), withoutOwner({ ...wished, ipam }));
}

/** Published ports of the cluster, each with its protocol. */
const portsOf = ({ endpoint }: ServiceSpec): readonly string[] =>
  (endpoint?.ports ?? [])
    .filter(({ publishedPort }) => publishedPort !== 0)
    .map(({ publishedPort, protocol }) => `${publishedPort}/${protocol}`);

const byName = <T extends { readonly spec: Spec }>(objects: readonly T[]): ReadonlyMap<string, T> =>
  new Map(objects.map((object) => [object.spec.annotations.name, object]));

/** Gives a node the labels that the file wishes for it; others it has stay. */
export async function labelNode(control: Control, node: Node, wished: Labels): Promise<boolean> {
  const { annotations } = node.spec;
  const labels = { ...annotations.labels, ...wished };
  if (deepEqual(labels, annotations.labels)) return false;
  const spec = { ...node.spec, annotations: { ...annotations, labels } };
  await control.UpdateNode({ nodeId: node.id, nodeVersion: node.meta.version, spec });
  return true;
}

/** Whether the same fills in its templates, and the same has its data: neither can change. */
const isKeptAlike = (
  {
    templating,
    driver,
  }: { readonly templating?: Driver | undefined; readonly driver?: Driver | undefined },
  wish: PayloadWish,
): boolean =>
  (templating?.name ?? '') === (wish.templateDriver ?? '') && deepEqual(driver, wish.driver);
