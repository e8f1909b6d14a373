/**
 * Pins tags to the digests that they have in their registries, so that all nodes run the
 * same image and a moved tag is a change (docs/deploy/images.md).
 */
import { hostPullPolicy, pullPolicyOf } from '../model/images/pull-policy.ts';
import type { ServiceSpec } from '../wire/gen/specs.ts';
import { singleLine } from '../kit/message-lines.ts';
import { whyOf } from '../kit/why.ts';
import { containerOf, withContainer, withPlacement } from '../spec/edit.ts';
import { canonicalImage, isImmutable, unpinned, withTag } from '../spec/image-names.ts';
import type { Cluster, Control } from './cluster.ts';
import { type Finding, warning } from './consequences/facts.ts';
import { ClientError } from './errors.ts';
import type { Platform } from '../wire/gen/types.ts';
import { DOCKER_HUB, registryOfImage } from '../model/images/registries.ts';
import { IMAGE_STORE } from '../model/images/stored-images.ts';
import { ifOffered } from './consequences/check.ts';
import { Code, hasCode, unless } from '../rpc/errors.ts';
import { hasDockerNode, hasOnlyProcesses } from './runnable.ts';

export type Resolving = 'always' | 'changed' | 'never';

export type Manifest = { readonly digest: string; readonly platforms: readonly Platform[] };

/** The client's own Docker Engine. */
export type ClientEngine = {
  readonly isThere: boolean;
  /** Why there is none. */
  readonly description: string;
  /** @throws Error with the registry's or the engine's reason */
  readonly lookUp: (image: string, storedAuth: string) => Promise<Manifest>;
};

export type ResolveOptions = {
  /** Undefined for the default. */
  readonly which: Resolving | undefined;
  readonly warn: (text: string) => void;
  /** Is called instead of `warn` for a service that keeps a digest which may be outdated. */
  readonly onDanger?: (danger: Finding) => void;
  /** Receives each tag that a service keeps running, although its registry may have another image. */
  readonly onUncompared?: (tag: string) => void;
  /** Without it, only the client's engine is asked. */
  readonly registries?: Cluster['registries'];
  /** Without it, only the leader is asked. */
  readonly findEngine?: () => Promise<ClientEngine>;
  readonly environment?: Readonly<Record<string, string | undefined>>;
};

/** A spec that is about to be stored. */
export type Candidate = {
  readonly spec: ServiceSpec;
  /** The spec that it replaces. */
  readonly stored: ServiceSpec | undefined;
  /** The user asked for this image by name, so the default may restart the service to pin it. */
  readonly isNamed?: boolean;
};

function noEngine(): Promise<ClientEngine> {
  const description = 'no node has Docker';
  const lookUp = () => Promise.reject(new Error(description));
  return Promise.resolve({ isThere: false, description, lookUp });
}

const imageOf = (spec: ServiceSpec): string => containerOf(spec).image;
const tagOf = (spec: ServiceSpec): string => withTag(unpinned(imageOf(spec)));
const isSameTag = (a: ServiceSpec, b: ServiceSpec): boolean =>
  canonicalImage(tagOf(a)) === canonicalImage(tagOf(b));
const platformsOf = (spec: ServiceSpec | undefined) => spec?.task.placement?.platforms ?? [];

/** Whether the registry has answered that it lacks the image. Docker Hub denies access to a repository that does not exist. */
const isUnknownImage = (image: string, cause: string): boolean =>
  /no such image|(?:manifest|name) unknown/.test(cause) ||
  (registryOfImage(image) === DOCKER_HUB && cause.includes('denied'));

/** The stored spec, if it pins the candidate's tag. */
function pinOf({ spec, stored }: Candidate): ServiceSpec | undefined {
  const isPin = stored !== undefined && isImmutable(imageOf(stored));
  return isPin && isSameTag(stored, spec) ? stored : undefined;
}

/** The services of a stack, pinned. */
export async function withDigests(
  control: Pick<Control, 'ListServices' | 'ListNodes'>,
  specs: readonly ServiceSpec[],
  options: ResolveOptions,
): Promise<readonly ServiceSpec[]> {
  if (options.which === 'never' && options.onUncompared === undefined) return specs;
  const { services } = await control.ListServices({});
  const stored = new Map(services.map(({ spec }) => [spec.annotations.name, spec]));
  const resolver = new Resolver(control, options);
  return Promise.all(
    specs.map((spec) => resolver.resolve({ spec, stored: stored.get(spec.annotations.name) })),
  );
}

/** The services of a stack, of which the named ones get the digest that they run. */
export async function withRunningDigests(
  control: Control,
  specs: readonly ServiceSpec[],
  names: readonly string[],
): Promise<readonly ServiceSpec[]> {
  const { services } = await control.ListServices({});
  return specs.map((spec) => {
    const { name } = spec.annotations;
    const stored = services.find((each) => each.spec.annotations.name === name)?.spec;
    const pin = names.includes(name) ? pinOf({ spec, stored }) : undefined;
    return pin === undefined ? spec : likePin(spec, pin);
  });
}

/** One service, pinned. */
export function withDigest(
  control: Control,
  candidate: Candidate,
  options: ResolveOptions,
): Promise<ServiceSpec> {
  return new Resolver(control, options).resolve(candidate);
}

/** Undefined if a registry has the service's image. @throws ClientError if `pull_policy: always` gets no answer (REG5) */
export function whyNotInRegistry(
  control: Control,
  spec: ServiceSpec,
  options: ResolveOptions,
): Promise<string | undefined> {
  return new Resolver(control, options).whyMissing(spec);
}

class Resolver {
  readonly #control: Pick<Control, 'ListNodes'>;
  readonly #options: ResolveOptions;
  /** By tag: services that share an image share one request and one warning. */
  readonly #manifests = new Map<string, Promise<Manifest | string>>();
  readonly #warnings = new Set<string>();
  #hasNoImages: Promise<boolean> | undefined;
  #engine: Promise<ClientEngine | undefined> | undefined;
  /** The registries for which the cluster has a login; undefined if the manager cannot resolve tags for this caller. */
  #clusterLogins: Promise<readonly string[] | undefined> | undefined;

  constructor(control: Pick<Control, 'ListNodes'>, options: ResolveOptions) {
    this.#control = control;
    this.#options = options;
  }

  async resolve(candidate: Candidate): Promise<ServiceSpec> {
    const { spec, stored } = candidate;
    if (isImmutable(imageOf(spec))) return spec;
    const pin = pinOf(candidate);
    const { registries, which } = this.#options;
    if (which === 'never') return this.#uncompared(candidate, spec);
    const isStored = registryOfImage(imageOf(spec)) === IMAGE_STORE.domain;
    if (isStored && registries !== undefined && (which !== 'changed' || pin === undefined)) {
      try {
        return await pinStored(registries, spec);
      } catch (error) {
        // A deployer, who may list the logins, is refused the image. A viewer may resolve none.
        if (!hasCode(error, Code.PERMISSION_DENIED) || (await this.#listClusterLogins()))
          throw error;
        const text = `the digest of image ${tagOf(spec)} was not compared, because this token may not deploy`;
        this.#options.warn(`Warning: ${text}\n`);
        return this.#uncompared(candidate, pin === undefined ? spec : likePin(spec, pin));
      }
    }
    if (!this.#isWanted(candidate)) {
      // Nodes have a pinned image only under its digest, so they would pull the bare tag again.
      const isLocal = (pullPolicyOf(spec.annotations.labels) ?? 'always') !== 'always';
      const keeps = which !== undefined || (isLocal && !candidate.isNamed);
      return this.#uncompared(candidate, keeps && pin !== undefined ? likePin(spec, pin) : spec);
    }
    this.#engine ??= this.#findEngine();
    const engine = await this.#engine;
    if (engine === undefined) return spec;
    const tag = tagOf(spec);
    const lookup = this.#manifests.get(tag) ?? this.#ask(engine, candidate);
    this.#manifests.set(tag, lookup);
    const manifest = await lookup;
    if (typeof manifest === 'string') {
      await this.#reportFailure(engine, candidate, manifest);
      return this.#uncompared(candidate, pin === undefined ? spec : likePin(spec, pin));
    }
    const image = `${tag}@${manifest.digest}`;
    if (pin !== undefined && imageOf(pin).endsWith(manifest.digest)) return likePin(spec, pin);
    const pinned = withContainer(spec, { image });
    // The default adds no platforms: they would exclude nodes that emulate the image's architecture.
    const hasPlatforms = this.#options.which !== undefined || platformsOf(stored).length > 0;
    return hasPlatforms ? withPlacement(pinned, { platforms: manifest.platforms }) : pinned;
  }

  async whyMissing(spec: ServiceSpec): Promise<string | undefined> {
    const { findEngine = noEngine, environment = process.env } = this.#options;
    const policy = pullPolicyOf(spec.annotations.labels);
    if (policy === 'never') return 'no registry is asked with "pull_policy: never"';
    if (policy !== 'always' && hostPullPolicy(environment) === 'missing')
      return 'no registry is asked with DOCKER_SERVICE_PREFER_OFFLINE_IMAGE=1';
    const engine = await findEngine();
    const candidate = { spec, stored: undefined };
    const answer = await this.#ask(engine, candidate);
    if (typeof answer !== 'string') return undefined;
    if (policy === 'always' && !isUnknownImage(tagOf(spec), answer))
      await this.#reportFailure(engine, candidate, answer);
    return `it cannot be pulled (${answer})`;
  }

  #isWanted(candidate: Candidate): boolean {
    const { which, environment = process.env } = this.#options;
    const { spec, stored, isNamed = false } = candidate;
    const isNew = stored === undefined || !isSameTag(stored, spec);
    const policy = pullPolicyOf(spec.annotations.labels);
    if (policy === 'never') return false;
    if (which !== undefined) return which === 'always' || (which === 'changed' && isNew);
    if (policy !== undefined) return policy === 'always';
    // Pinning a service that runs by its tag would restart it even though the tag has not moved.
    const isHarmless = isNew || isNamed || pinOf(candidate) !== undefined;
    return isHarmless && hostPullPolicy(environment) === 'always';
  }

  /** Reports a tag that was not looked up, unless the nodes' own image is the intended one. */
  async #uncompared({ spec, stored }: Candidate, kept: ServiceSpec): Promise<ServiceSpec> {
    const { onUncompared, environment = process.env } = this.#options;
    if (onUncompared === undefined || stored === undefined || !isSameTag(stored, spec)) return kept;
    const policy = pullPolicyOf(spec.annotations.labels) ?? hostPullPolicy(environment);
    if (policy === 'always' && !(await (this.#hasNoImages ??= hasOnlyProcesses(this.#control))))
      onUncompared(tagOf(spec));
    return kept;
  }

  /** Undefined where the default does not apply: nodes then pull by tag. */
  async #findEngine(): Promise<ClientEngine | undefined> {
    const { which, findEngine = noEngine } = this.#options;
    if (which === undefined && (await (this.#hasNoImages ??= hasOnlyProcesses(this.#control))))
      return undefined;
    return findEngine();
  }

  async #listClusterLogins(): Promise<readonly string[] | undefined> {
    const listing = this.#options.registries?.ListRegistryLogins({});
    const list = listing && (await ifOffered(listing));
    return list?.logins.map(({ host }) => host);
  }

  async #hasLogin(image: string): Promise<boolean> {
    const hosts = await (this.#clusterLogins ??= this.#listClusterLogins());
    return hosts?.includes(registryOfImage(image) ?? '') === true;
  }

  /** @throws ClientError if the user has asked for the registry's current image (REG5) */
  async #reportFailure(engine: ClientEngine, candidate: Candidate, cause: string): Promise<void> {
    const { which, warn, onDanger } = this.#options;
    const { name, labels } = candidate.spec.annotations;
    const [image, policy] = [tagOf(candidate.spec), pullPolicyOf(labels)];
    const failure = `cannot resolve image ${image}: ${singleLine(cause)}`;
    const isPinned = pinOf(candidate) !== undefined;
    const isLocal = !isPinned && (policy === 'missing' || isUnknownImage(image, cause));
    if (policy === 'always' || (which === 'always' && !isLocal)) {
      const setting = policy === 'always' ? 'pull_policy: always' : '--resolve-image always';
      throw new ClientError('refused', [failure, `  Try again, or leave out "${setting}"`]);
    }
    if (isPinned && onDanger !== undefined) {
      const text = `${failure}; service ${name} keeps its current digest. If that is intended, deploy with "--resolve-image changed"`;
      return onDanger(warning('tag-unresolved', name, '', text));
    }
    const isExpected = which !== undefined || isPinned || (await this.#hasLogin(image));
    // A host without an engine is normal, and so is an image that only the nodes have.
    if (!engine.isThere && !isExpected) return;
    const effect = isPinned
      ? 'the service keeps its current digest'
      : 'each node pulls the tag or uses its local copy';
    const text = `Warning: ${failure}; ${effect}\n`;
    if (!this.#warnings.has(text)) warn(text);
    this.#warnings.add(text);
  }

  /**
   * Returns the manifest, or why there is none. The leader is asked if it has a login, or if the client has no engine.
   * Otherwise the engine knows more: the user's logins, mirrors, and registries without TLS.
   */
  async #ask(engine: ClientEngine, { spec, stored = spec }: Candidate): Promise<Manifest | string> {
    const { which, registries } = this.#options;
    const image = tagOf(spec);
    const hasLogin = await this.#hasLogin(image);
    const hosts = await this.#clusterLogins;
    const storedAuth = isSameTag(stored, spec) ? containerOf(stored).pullOptions : undefined;
    const failures: unknown[] = [];
    if (registries !== undefined && hosts !== undefined) {
      if (hasLogin || (!engine.isThere && (await hasDockerNode(this.#control)))) {
        const { registryAuth } = containerOf(spec).pullOptions ?? storedAuth ?? {};
        const withPlatforms = which !== undefined || platformsOf(stored).length > 0;
        try {
          return await registries.ResolveImage({ image, registryAuth, withPlatforms });
        } catch (error) {
          failures.push(error);
        }
      }
    }
    if (engine.isThere) {
      try {
        return await engine.lookUp(image, storedAuth?.registryAuth ?? '');
      } catch (error) {
        failures.push(error);
      }
    }
    return whyOf(failures[0] ?? engine.description)
      .replace(/^\(HTTP code \d+\) [^-]*- /, '')
      .trim();
  }
}

/** Nodes fetch a stored image only by its digest, so its tag is of no use to them. */
async function pinStored(
  registries: Cluster['registries'],
  spec: ServiceSpec,
): Promise<ServiceSpec> {
  const image = tagOf(spec);
  const found = await unless(Code.UNIMPLEMENTED, registries.ResolveImage({ image }));
  return found === undefined ? spec : withContainer(spec, { image: `${image}@${found.digest}` });
}

function likePin(spec: ServiceSpec, pin: ServiceSpec): ServiceSpec {
  const pinned = withContainer(spec, { image: imageOf(pin) });
  const platforms = platformsOf(pin);
  return platforms.length === 0 ? pinned : withPlacement(pinned, { platforms });
}
