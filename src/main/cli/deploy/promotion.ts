/** `--images-from`: gives a stack the images that a release of another stack has run. */
import { scopedName, serviceKey } from '../../../shared/model/stack-names.ts';
import { Flags } from '@oclif/core';
import { originOf, withBuildLabel, withOrigin } from '../../../shared/client/build-origin.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { commitText, isSuccessful, listReleases } from '../../../shared/client/releases.ts';
import { requireFeature } from '../../../shared/client/features.ts';
import { parseStoredImage, storedImageOf } from '../../../shared/model/images/stored-images.ts';
import { containerOf, withContainer, withPlacement } from '../../../shared/spec/edit.ts';
import { canonicalImage } from '../../../shared/spec/image-names.ts';
import type { DesiredCluster } from '../../../shared/stack/cluster-file.ts';
import type { Release } from '../../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { CommandError } from '../command-error.ts';
import type { GitState } from '../git-state.ts';
import { registryOfImage } from '../../../shared/model/images/registries.ts';

export const imagesFromFlag = Flags.string({
  description:
    "Build nothing, and use the images of another stack's release of this Git commit, or of the release STACK:NUMBER",
  exclusive: ['build', 'no-build', 'push'],
  parse: async (text) => {
    if (/^[^:]+(?::\d+)?$/.test(text)) return text;
    throw new Error('expected STACK or STACK:NUMBER');
  },
});

const imagesOf = (release: Release | undefined): string | undefined =>
  release?.services.map(({ image }) => image).join();

/** The release, or why there is none. An older one would be other code than the user expects. */
function newestRelease([newest]: readonly Release[]): Release | string {
  if (newest === undefined) return 'release not found';
  if (isSuccessful(newest)) return newest;
  return `its newest release, ${newest.number}, has the outcome ${newest.outcome}`;
}

/** The newest successful release of the checkout's commit, or why there is none. */
function releaseOfCommit(releases: readonly Release[], git: GitState): Release | string {
  // A rollback has the commit of its target, but its jobs keep the images of a later release.
  const isMixed = (release: Release): boolean =>
    release.restores > 0 &&
    imagesOf(release) !== imagesOf(releases.find(({ number }) => number === release.restores));
  const own = releases.filter((each) => each.commit === git.commit && !isMixed(each));
  const successful = own.filter(isSuccessful);
  // From a changed checkout, the user may mean a release with those changes, so it is not skipped.
  const release = successful.find(({ dirty }) => git.dirty || !dirty) ?? successful[0];
  if (release?.dirty === true)
    return `its release ${release.number} had uncommitted changes, so deploy a clean checkout there first`;
  if (release !== undefined) return release;
  if (own[0] === releases[0]) return newestRelease(releases);
  return `it has no successful release of this checkout's commit, ${commitText({ ...git, dirty: false })}, so deploy that commit there first`;
}

/** @param git undefined outside a Git checkout */
export async function promotedRelease(
  cluster: Cluster,
  source: string,
  git: GitState | undefined,
): Promise<Release> {
  const [stack = '', number] = source.split(':');
  const releases = await listReleases(cluster, stack);
  if (releases.length === 0) await requireFeature(cluster, 'releases');
  const implied = git === undefined ? newestRelease(releases) : releaseOfCommit(releases, git);
  const named = releases.find((each) => each.number === Number(number)) ?? 'release not found';
  const found = number === undefined ? implied : named;
  if (typeof found !== 'string') return found;
  throw new CommandError(
    `cannot use the images of ${source}: ${found}; to name a release, choose ${stack}:NUMBER from "skein stack history ${stack}"`,
  );
}

type Files = Pick<DesiredCluster, 'services' | 'builds' | 'builtImages'>;

/** Built services get the release's image. So do services with the same tag as there, which may have moved since. */
export function withImagesOf<T extends Files>(files: T, release: Release): T {
  const { builds = [], builtImages = [] } = files;
  const built = new Set([...builds.map(({ image }) => image), ...builtImages].map(canonicalImage));
  const released = new Map(release.services.map((service) => [service.name, service]));
  const promoted = (spec: ServiceSpec): ServiceSpec => {
    const key = serviceKey(spec.annotations, spec.task.networks);
    const source = released.get(scopedName(release.stack, key));
    const written = canonicalImage(containerOf(spec).image);
    if (source === undefined && built.has(written)) {
      throw new CommandError(
        `cannot use the images of ${release.stack}: release ${release.number} has no service ${key}; deploy these files there first`,
      );
    }
    if (source === undefined) return spec;
    const { image, platforms } = source;
    if (!built.has(written) && !canonicalImage(image).startsWith(`${written}@`)) return spec;
    // The other stack's deployer must not choose where this stack's registry login is sent.
    if (!parseStoredImage(image) && registryOfImage(image) !== registryOfImage(written)) {
      throw new CommandError(
        `cannot use the images of ${release.stack}: its service ${key} runs ${image}, which is in another registry than these files name`,
      );
    }
    // A login for the local name of a stored image would be Docker Hub's.
    const pinned = withContainer(withBuildLabel(spec, source.build), {
      image,
      ...(parseStoredImage(image) && { pullOptions: undefined }),
    });
    return platforms.length === 0 ? pinned : withPlacement(pinned, { platforms });
  };
  return { ...files, builds: [], services: files.services.map(promoted) };
}

/** A stored image is named after the stack that built it. The same image under another name is no change (CHG28). */
export async function withRunningImageNames(
  { control }: Pick<Cluster, 'control'>,
  specs: readonly ServiceSpec[],
): Promise<readonly ServiceSpec[]> {
  if (!specs.some(({ task }) => storedImageOf(task))) return specs;
  const { services } = await control.ListServices({});
  const stored = new Map(services.map(({ spec }) => [spec.annotations.name, spec]));
  return specs.map((spec) => {
    const running = stored.get(spec.annotations.name) ?? spec;
    const [before, after] = [storedImageOf(running.task), storedImageOf(spec.task)];
    if (before?.digest !== after?.digest || before?.name === after?.name) return spec;
    return withOrigin(withContainer(spec, { image: containerOf(running).image }), originOf(spec));
  });
}
