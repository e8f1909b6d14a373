/** Builds the images of Compose services with `docker build`. */
import { randomUUID } from 'node:crypto';
import { existsSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { readText } from '../../../shared/host/files.ts';
import { parseImageReference } from '../../../shared/model/images/image-reference.ts';
import { canonicalImage } from '../../../shared/spec/image-names.ts';
import type { Build, Recipe } from '../../../shared/stack/build.ts';
import { CommandError } from '../command-error.ts';
import { basesOf, dockerfileOf, imagesRead, namesOf, pairOf, withOwnBases } from './base-images.ts';
import { contextWarning } from './context-warning.ts';
import { copiedKeys } from './copied-keys.ts';
import { recordOwner, requireOwner } from './build-owners.ts';
import {
  DockerCli,
  DockerError,
  type DockerOptions,
  explained,
  type LocalImage,
} from './docker-cli.ts';
import { withEmulationAdvice } from './emulation.ts';
import { type ImagePlatform, isSamePlatform, platformText } from './platforms.ts';

/** Docker reads the value of `--secret` as CSV. */
const csv = (...fields: readonly string[]): string =>
  fields.map((each) => (/[",\n]/.test(each) ? `"${each.replaceAll('"', '""')}"` : each)).join(',');

const flag = (name: string, values: string | readonly string[] | undefined): readonly string[] =>
  [values ?? []].flat().map((value) => `--${name}=${value}`);

/** The variables that steer the Docker CLI, its loader and its helpers. Docker takes a build argument only under its own name. */
const DOCKER_SETTING = new RegExp(
  `^(?:${[
    'PATH|HOME|PWD|TMPDIR|SSH_AUTH_SOCK|GODEBUG|GNUPGHOME|AWS_PROFILE',
    '(?:HTTPS?|ALL|NO)_PROXY|(?:https?|all|no)_proxy',
    'DOCKER_(?:HOST|CONTEXT|CONFIG|CERT_PATH|TLS|TLS_VERIFY|API_VERSION|BUILDKIT|DEFAULT_PLATFORM|AUTH_CONFIG|CUSTOM_HEADERS)',
    '(?:DOCKER_CLI|DOCKER_CONTENT|BUILDX|BUILDKIT|OTEL|SSL_CERT|XDG|DBUS|LD|DYLD|SKEIN_BUILD)_.*',
  ].join('|')})$`,
);

/** A script in the place of `docker` would drop a variable whose name is no identifier. */
const fitsEnvironment = (name: string, value: string): boolean =>
  /^[A-Za-z_]\w*$/.test(name) && (!DOCKER_SETTING.test(name) || process.env[name] === value);

/** The arguments of `docker build` for a recipe. Other users can read those, so secret values are in the variables (KEYF6). */
function buildCommand(
  recipe: Recipe,
  tag: string,
  platforms: readonly ImagePlatform[],
): { args: readonly string[]; input: string; variables: Readonly<Record<string, string>> } {
  const variables: Record<string, string> = {};
  const secrets = recipe.secrets.map((secret, index) => {
    if ('file' in secret) return csv(`id=${secret.id}`, `src=${secret.file}`);
    const name = `SKEIN_BUILD_SECRET_${index}`;
    variables[name] = secret.value;
    return csv(`id=${secret.id}`, `env=${name}`);
  });
  const buildArgs = Array.from(new Map(recipe.args.map(pairOf)), ([name, value]) => {
    if (!fitsEnvironment(name, value)) return `${name}=${value}`;
    variables[name] = value;
    return name;
  });
  const args = [
    ...flag('tag', tag),
    ...flag('platform', platforms.length === 0 ? [] : platforms.map(platformText).join(',')),
    ...flag('file', recipe.dockerfileInline === undefined ? recipe.dockerfile : '-'),
    ...flag('target', recipe.target),
    ...flag('network', recipe.network),
    ...flag('build-arg', buildArgs),
    ...flag('label', recipe.labels),
    ...flag('build-context', recipe.additionalContexts),
    ...flag('secret', secrets),
    ...flag('ssh', recipe.ssh),
    ...flag('cache-from', recipe.cacheFrom),
    ...(recipe.noCache ? ['--no-cache'] : []),
    ...(recipe.pull ? ['--pull'] : []),
    recipe.context,
  ];
  return { args, input: recipe.dockerfileInline ?? '', variables };
}

/** Docker's classic image store keeps one platform per tag. */
const platformTag = (image: string, platform: ImagePlatform): string =>
  `${image}-${platformText(platform).replaceAll('/', '-')}`;

/** The local names of a build's images. */
export const tagsOf = ({ image }: Build, platforms: readonly ImagePlatform[]): readonly string[] =>
  platforms.length <= 1 ? [image] : platforms.map((platform) => platformTag(image, platform));

const isFor = (image: LocalImage, platform: ImagePlatform | undefined): boolean =>
  platform === undefined || isSamePlatform(image.platform, platform);

export class Builder {
  readonly docker: DockerCli;
  readonly #options: DockerOptions;
  /** Services with the same recipe share one build. */
  readonly #built = new Map<string, LocalImage>();
  readonly #builds: readonly Build[];
  #help: Promise<string> | undefined;
  #needsOwnTag = false;

  /** @param builds all of the stack, because one may need the image of another */
  constructor(options: DockerOptions, builds: readonly Build[]) {
    this.#builds = builds;
    this.docker = new DockerCli(options);
    this.#options = options;
  }

  /** Comes before the first build. @throws CommandError if one of these images, or of their bases, would contain a key file */
  async requireNoKeys(builds: readonly Build[], isDryRun = false): Promise<void> {
    const usesBuildKit = async (): Promise<boolean> =>
      isDryRun || explained('build images', () => this.#isBuildx());
    const lines: string[] = [];
    for (const build of this.#withBases(builds))
      lines.push(...(await copiedKeys(build, basesOf(build, this.#builds), usesBuildKit)));
    if (lines.length > 0) throw new CommandError(lines);
  }

  /**
   * Updates the engine's own copies of the images that these builds read. BuildKit's `--pull` leaves them as they
   * are, so the next build would return to the old base (REG13).
   */
  async pullBases(builds: readonly Build[]): Promise<void> {
    const { docker } = this;
    const read = new Set(
      [...this.#withBases(builds)]
        .flatMap(({ recipe }) => imagesRead(dockerfileOf(recipe), recipe))
        .map((image) => canonicalImage(image)),
    ).difference(new Set(this.#builds.flatMap(namesOf)));
    if (read.size === 0) return;
    await explained('pull the base images', async () => {
      const listed = await docker.output(['images', '--format={{.Repository}}:{{.Tag}}']);
      for (const name of new Set(listed.split('\n'))) {
        const local = read.has(canonicalImage(name)) ? await docker.inspect(name) : undefined;
        // An image without a digest came from no registry.
        if (local === undefined || local.repoDigests.length === 0) continue;
        await docker.show(['pull', `--platform=${platformText(local.platform)}`, '--', name]);
      }
    });
  }

  #withBases(builds: readonly Build[]): ReadonlySet<Build> {
    const all = new Set(builds);
    for (const build of all) for (const base of basesOf(build, this.#builds)) all.add(base);
    return all;
  }

  /** The legacy builder has no such flag, and always builds in the engine. */
  async #isBuildx(): Promise<boolean> {
    return (await (this.#help ??= this.docker.output(['build', '--help']))).includes('--load');
  }

  /** One image for each platform, or one for the engine's own if there are none. */
  build(build: Build, platforms: readonly ImagePlatform[]): Promise<readonly LocalImage[]> {
    return explained(`build the image of service ${build.key}`, async () => {
      if (platforms.length <= 1) return [await this.#build(build, build.image, platforms)];
      const images: LocalImage[] = [];
      for (const platform of platforms) {
        images.push(await this.#build(build, platformTag(build.image, platform), [platform]));
      }
      return images;
    });
  }

  /** The result of an earlier `build`; undefined unless the engine has it for every platform. @throws DockerError, CommandError */
  async find(
    build: Build,
    platforms: readonly ImagePlatform[],
  ): Promise<readonly LocalImage[] | undefined> {
    const found = await this.#find(build, platforms);
    for (const image of found ?? []) await requireOwner(build, image);
    return found;
  }

  async #find(
    { image }: Build,
    platforms: readonly ImagePlatform[],
  ): Promise<readonly LocalImage[] | undefined> {
    const only = platforms.length <= 1 ? await this.docker.inspect(image) : undefined;
    if (only !== undefined && isFor(only, platforms[0])) return [only];
    const found = await Promise.all(
      platforms.map((platform) => this.docker.inspect(platformTag(image, platform))),
    );
    return found.length > 0 && found.every((each) => each !== undefined) ? found : undefined;
  }

  /** Builds all platforms under one tag, and pushes it to its registry. Returns the tag with its digest. */
  async publish(build: Build, platforms: readonly ImagePlatform[]): Promise<string> {
    const { key, image } = build;
    await explained(`build the image of service ${key}`, () =>
      this.#build(build, image, platforms),
    );
    return explained(`push image ${image}`, async () => {
      await this.docker.show(['push', '--', image]);
      const digest = (await this.docker.inspect(image))?.repoDigests
        .map((pinned) => ({ pinned, digest: parseImageReference(pinned)?.digest }))
        .findLast(({ pinned }) => repositoryOf(pinned) === repositoryOf(image))?.digest;
      if (digest === undefined) throw new DockerError('Docker Engine reports no digest for it');
      return `${image}@${digest}`;
    });
  }

  async #build(
    build: Build,
    tag: string,
    platforms: readonly ImagePlatform[],
    dependents: readonly string[] = [],
  ): Promise<LocalImage> {
    const { recipe } = build;
    const key = JSON.stringify([recipe, platforms]);
    const earlier = this.#built.get(key);
    // containerd's image store drops an image when a build, as for another platform, takes its only tag.
    if (earlier !== undefined && (await this.docker.inspect(earlier.id)) !== undefined) {
      await this.docker.output(['tag', '--', earlier.id, tag]);
      await recordOwner(build, earlier);
      return earlier;
    }
    if (isAbsolute(recipe.context) && !existsSync(recipe.context)) {
      throw new DockerError(`the build context ${recipe.context} does not exist`);
    }
    const chain = [...dependents, build.key];
    if (dependents.includes(build.key)) {
      throw new DockerError(`the images need each other: ${chain.join(' -> ')}`);
    }
    const bases = basesOf(build, this.#builds);
    for (const base of bases) {
      await explained(`build the image of service ${base.key}`, () =>
        this.#build(base, base.image, platforms, chain),
      );
    }
    const target = platforms.length === 0 ? '' : ` for ${platforms.map(platformText).join(', ')}`;
    if (!this.#options.isQuiet) this.#options.terminal.err(`Building ${build.key}${target}\n`);
    this.#options.terminal.err(contextWarning(recipe));
    const image = await withEmulationAdvice(this.docker, platforms, () =>
      this.#run(withOwnBases(recipe, bases), tag, platforms, bases.length > 0),
    );
    if (platforms.length === 1 && !isFor(image, platforms[0])) {
      throw new DockerError(
        `the result is for ${platformText(image.platform)}, not${target}; check the platform of the base image`,
      );
    }
    this.#built.set(key, image);
    await recordOwner(build, image);
    return image;
  }

  /** @param readsLocal it needs an image that only the engine has, and of which a registry may have an older one */
  async #run(
    recipe: Recipe,
    tag: string,
    platforms: readonly ImagePlatform[],
    readsLocal: boolean,
  ): Promise<LocalImage> {
    const { docker } = this;
    const { args, input, variables } = buildCommand(
      readsLocal ? { ...recipe, pull: false } : recipe,
      tag,
      platforms,
    );
    const isBuildx = await this.#isBuildx();
    const settings = {
      // Attestations contain the time, so every build would have another digest.
      BUILDX_NO_DEFAULT_ATTESTATIONS: '1',
      // The engine's own builder has the name of its context.
      ...(readsLocal &&
        isBuildx && {
          BUILDX_BUILDER: (
            await docker.output(['context', 'inspect', '--format={{.Name}}'])
          ).trim(),
        }),
    };
    const image = await this.#resultOf(tag, (option) =>
      docker.show(['build', option, ...(isBuildx ? ['--load'] : []), ...args], {
        input,
        variables: { ...settings, ...variables },
      }),
    );
    if (image !== undefined) return image;
    throw new DockerError(
      'the builder did not load the image into Docker Engine; set BUILDX_BUILDER=default',
    );
  }

  /** Builds an image and finds it, although a concurrent build may take `tag`. */
  async #resultOf(
    tag: string,
    buildWith: (option: string) => Promise<unknown>,
  ): Promise<LocalImage | undefined> {
    const { docker } = this;
    const name = `skein-build-${randomUUID()}`;
    if (!this.#needsOwnTag) {
      // Not in a directory of its own: Docker from a snap has another /tmp, which would lack it.
      const idFile = join(tmpdir(), name);
      using _ = { [Symbol.dispose]: () => rmSync(idFile, { force: true }) };
      await buildWith(`--iidfile=${idFile}`);
      const image = await docker.inspect((await readText(idFile))?.trim() || tag);
      if (image !== undefined) return image;
    }
    // containerd's image store drops an image that loses its tag, and finds none by the config's digest, which some
    // builders report.
    this.#needsOwnTag = true;
    await buildWith(`--tag=${name}`);
    const image = await docker.inspect(name);
    if (image !== undefined) await docker.output(['rmi', '--no-prune', name]);
    return image;
  }
}

const repositoryOf = (image: string): string => canonicalImage(image).replace(/[:@][^/]*$/, '');
