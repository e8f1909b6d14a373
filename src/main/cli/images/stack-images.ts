/** Gives the services of a stack the images that are built for them. */
import {
  type BuildOrigin,
  originOf,
  withOrigin,
  withStoredOrigin,
} from '../../../shared/client/build-origin.ts';
import type { Cluster, WithUploads } from '../../../shared/client/cluster.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { hasDockerRuntime, onlyProcesses } from '../../../shared/client/runnable.ts';
import { parseImageReference } from '../../../shared/model/images/image-reference.ts';
import { architectureName } from '../../../shared/model/nodes/node-fit.ts';
import { containerOf, withContainer, withPlacement } from '../../../shared/spec/edit.ts';
import { canonicalImage } from '../../../shared/spec/image-names.ts';
import type { Build } from '../../../shared/stack/build.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { sizeText } from '../../../shared/kit/size-text.ts';
import { briefOf, withStatus } from '../brief-terminal.ts';
import { CommandError } from '../command-error.ts';
import { namesText } from '../present/plan.ts';
import { Builder } from './builder.ts';
import { DockerError, type DockerOptions, type LocalImage, NoDockerError } from './docker-cli.ts';
import type { BuildFlags } from './flags.ts';
import { serviceKey } from '../../../shared/model/stack-names.ts';
import { withLocalImage } from './local-images.ts';
import { Origins } from './origins.ts';
import {
  commonPlatforms,
  type ImagePlatform,
  nodePlatforms,
  parsePlatform,
  platformsText,
} from './platforms.ts';
import { Sender } from './send.ts';

export type StackImageOptions = DockerOptions & {
  readonly flags: BuildFlags;
  /** Services keep the images that they have. */
  readonly isDryRun?: boolean;
  /** In a dry run, receives each deployed service whose image a deploy may replace. */
  readonly onUnbuilt?: (build: Build, stored: ServiceSpec) => void;
  /** All nodes use the engine that builds, so nothing is sent. */
  readonly sharesEngine?: boolean;
};

type Desired = { readonly services: readonly ServiceSpec[]; readonly builds: readonly Build[] };

/** A service whose `image` another service builds gets that build. A pull would give it another version. */
function sharedBuilds({ services, builds }: Desired): readonly Build[] {
  return services.flatMap((spec) => {
    const service = spec.annotations.name;
    if (builds.some((build) => build.service === service)) return [];
    const image = canonicalImage(containerOf(spec).image);
    const build = builds.find((each) => canonicalImage(each.image) === image);
    if (build === undefined) return [];
    return [{ ...build, service, key: serviceKey(spec.annotations, spec.task.networks) }];
  });
}

/** The specs of the services that run built images, by their names. */
export async function builtSpecs(
  cluster: Cluster & WithUploads,
  desired: Desired,
  options: StackImageOptions,
): Promise<Map<string, ServiceSpec>> {
  const [{ nodes }, { services }] = await Promise.all([
    cluster.control.ListNodes({}),
    cluster.control.ListServices({}),
  ]);
  const stored = new Map(services.map(({ spec }) => [spec.annotations.name, spec]));
  const written = new Map(desired.services.map((spec) => [spec.annotations.name, spec]));
  const { terminal, flags } = options;
  const isBrief = briefOf(terminal) !== undefined;
  const isQuiet = options.isQuiet || isBrief;
  const showsSummary = isBrief && !options.isQuiet;
  const images = new StackImages(cluster, nodes, desired.builds, { ...options, isQuiet });
  // Every platform is checked before the first build starts.
  const jobs = [...desired.builds, ...sharedBuilds(desired)].flatMap((build) => {
    const spec = written.get(build.service);
    if (spec === undefined) return [];
    const platforms = images.platformsFor(build, spec);
    return [{ build, spec, stored: stored.get(build.service), platforms }];
  });
  await images.requireNoKeys(jobs);
  const specs = new Map<string, ServiceSpec>();
  if (showsSummary && jobs.length > 0 && flags['no-build'] !== true && !onlyProcesses(nodes))
    terminal.err(`Building ${namesText(jobs.map(({ build }) => build.key))}\n`);
  for (const job of jobs) {
    const { service, key } = job.build;
    specs.set(
      service,
      await withStatus(terminal, `Preparing the image of ${key}`, () => images.specOf(job)),
    );
  }
  const { layers, bytes } = images.uploaded;
  if (showsSummary && layers > 0)
    terminal.err(`Sent ${layers} layer${layers === 1 ? '' : 's'} (${sizeText(bytes)})\n`);
  return specs;
}

type Job = {
  readonly build: Build;
  readonly spec: ServiceSpec;
  readonly stored: ServiceSpec | undefined;
  readonly platforms: readonly ImagePlatform[];
};

/** Keeps tasks off a node of another platform that joins later. */
const withImage = (
  spec: ServiceSpec,
  image: string,
  platforms: readonly ImagePlatform[],
): ServiceSpec =>
  withPlacement(withContainer(spec, { image }), {
    // Nodes name 32-bit ARM processors in several ways, none of which is "arm".
    platforms: platforms.map(({ os, architecture }) => ({
      os,
      architecture: architecture === 'arm' ? '' : architectureName(architecture),
    })),
  });

function withImageOf(spec: ServiceSpec, stored: ServiceSpec): ServiceSpec {
  const platforms = stored.task.placement?.platforms ?? [];
  const { image } = containerOf(stored);
  return withStoredOrigin(withPlacement(withContainer(spec, { image }), { platforms }), stored);
}

class StackImages {
  readonly #cluster: Cluster & WithUploads;
  readonly #nodes: readonly Node[];
  readonly #options: StackImageOptions;
  readonly #builder: Builder;
  readonly #sender: Sender;
  readonly #origins: Origins;
  #hasStore: Promise<void> | undefined;

  constructor(
    cluster: Cluster & WithUploads,
    nodes: readonly Node[],
    builds: readonly Build[],
    options: StackImageOptions,
  ) {
    this.#cluster = cluster;
    this.#nodes = nodes;
    this.#options = options;
    this.#builder = new Builder(options, builds);
    this.#origins = new Origins(options.terminal);
    this.#sender = new Sender(cluster, { ...options, docker: this.#builder.docker });
  }

  get uploaded(): Sender['uploaded'] {
    return this.#sender.uploaded;
  }

  /** Empty for that of the local engine. @throws CommandError if no node could run the image */
  platformsFor(build: Build, spec: ServiceSpec): readonly ImagePlatform[] {
    const ofNodes = nodePlatforms(this.#nodes, spec.task.placement?.constraints);
    if (build.platform !== undefined && !(this.#isPublished(build) && build.platforms.length > 0)) {
      const own = [parsePlatform(build.platform)];
      if (ofNodes.length === 0 || commonPlatforms(own, ofNodes).length > 0) return own;
      this.#options.terminal.err(
        `Warning: the platform ${build.platform} of service ${build.key} is ignored, because its nodes are ${platformsText(ofNodes)}\n`,
      );
    }
    const written = build.platforms.map(parsePlatform);
    if (written.length === 0) return this.#options.sharesEngine === true ? [] : ofNodes;
    const common = commonPlatforms(written, ofNodes);
    if (common.length === 0 && ofNodes.length > 0) {
      throw new CommandError(
        `cannot build the image of service ${build.key}: build.platforms lists ${platformsText(written)}, ` +
          `but its nodes are ${platformsText(ofNodes)}; add their platform, or remove build.platforms`,
      );
    }
    return common.length === 0 || this.#isPublished(build) ? written : common;
  }

  get #needsNoImage(): boolean {
    return this.#options.sharesEngine === true
      ? !this.#nodes.some(hasDockerRuntime)
      : onlyProcesses(this.#nodes);
  }

  async requireNoKeys(jobs: readonly Job[]): Promise<void> {
    const { flags, isDryRun } = this.#options;
    if (flags['no-build'] === true || this.#needsNoImage) return;
    await this.#builder.requireNoKeys(
      jobs.map(({ build }) => build),
      isDryRun,
    );
  }

  async specOf(job: Job): Promise<ServiceSpec> {
    const { build, spec, stored, platforms } = job;
    const { onUnbuilt, isDryRun = false, sharesEngine = false } = this.#options;
    if (this.#needsNoImage) return spec;
    if (isDryRun) {
      if (stored === undefined) return spec;
      onUnbuilt?.(build, stored);
      const found = this.#options.flags['no-build'] ? await this.#localImages(job) : [];
      const kept = withImageOf(spec, stored);
      return found ? withOrigin(kept, await this.#originOf(job, found), false) : kept;
    }
    if (this.#isPublished(build)) {
      const origin = await this.#originOf(job, []);
      const image = await this.#builder.publish(build, platforms);
      return withOrigin(withImage(spec, image, platforms), origin);
    }
    if (!sharesEngine) {
      await (this.#hasStore ??= requireFeature(this.#cluster, 'images', 'managers'));
    }
    const images = await this.#localImages(job);
    if (images === undefined) return this.#unbuilt(job);
    const { docker } = this.#builder;
    if (sharesEngine && images[0] !== undefined) {
      return withLocalImage(docker, { build, spec, stored, image: images[0] });
    }
    const reference = await this.#sender.send({
      name: build.repository,
      isBuilt: true,
      tag: parseImageReference(build.image)?.tag || 'latest',
      sources: images.map((image) => ({ image })),
    });
    const sent = withImage(
      // A login for the local name would be Docker Hub's.
      withContainer(spec, { pullOptions: undefined }),
      reference,
      images.map(({ platform }) => platform),
    );
    return withOrigin(sent, await this.#originOf(job, images));
  }

  async #originOf({ build, stored }: Job, images: readonly LocalImage[]): Promise<BuildOrigin> {
    if (this.#options.flags['no-build'] === true) return this.#origins.ofImages(build, images);
    const origin = await this.#origins.ofSources(build);
    // A new build is the later one, even if the clock of the last builder was ahead.
    const running = stored && originOf(stored);
    return { ...origin, builtMs: Math.max(origin.builtMs, running?.builtMs ?? 0) };
  }

  #isPublished({ hasImageKey }: Build): boolean {
    return hasImageKey && this.#options.flags.push === true;
  }

  async #localImages({ build, platforms }: Job): Promise<readonly LocalImage[] | undefined> {
    const { flags, terminal } = this.#options;
    if (flags['no-build'] !== true)
      return this.#origins.recording(build, () => this.#builder.build(build, platforms));
    try {
      return await this.#builder.find(build, platforms);
    } catch (error) {
      if (!(error instanceof DockerError)) throw error;
      const text = `cannot look for the local image ${build.image}: ${error.message}`;
      // An engine that does not answer may have a newer build than the deployed one.
      if (!(error instanceof NoDockerError)) throw new CommandError(text.split('\n'));
      terminal.err(`Warning: ${text}\n`);
      return undefined;
    }
  }

  #unbuilt({ build, spec, stored, platforms }: Job): ServiceSpec {
    const wanted = platforms.length === 0 ? '' : ` for ${platformsText(platforms)}`;
    const cause = `there is no local image ${build.image}${wanted}`;
    if (stored === undefined && build.unlessPulled !== undefined) return spec;
    if (stored === undefined) {
      throw new CommandError(
        `cannot deploy service ${build.key} with --no-build: ${cause}; run "skein build" first, or omit --no-build`,
      );
    }
    this.#options.terminal.err(`Note: service ${build.key} keeps its image, because ${cause}\n`);
    return withImageOf(spec, stored);
  }
}
