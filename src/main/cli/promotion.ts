/** `--images-from`: gives a stack the images that a release of another stack has run. */
import { scopedName, serviceKey } from '../../shared/model/stack-names.ts';
import { Flags } from '@oclif/core';
import { withBuildLabel } from '../../shared/client/build-origin.ts';
import type { Cluster } from '../../shared/client/cluster.ts';
import { isSuccessful, listReleases } from '../../shared/client/deploy/releases.ts';
import { requireFeature } from '../../shared/client/features.ts';
import { parseStoredImage } from '../../shared/model/stored-images.ts';
import { containerOf, withContainer, withPlacement } from '../../shared/spec/edit.ts';
import { canonicalImage } from '../../shared/spec/image-names.ts';
import type { DesiredCluster } from '../../shared/stack/cluster-file.ts';
import type { Release } from '../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../shared/wire/gen/specs.ts';
import { CommandError } from './command-error.ts';
import { registryOfImage } from '../../shared/model/registries.ts';

export const imagesFromFlag = Flags.string({
  description:
    'Build nothing, and use the images of the newest release of another stack, or of the release STACK:NUMBER',
  exclusive: ['build', 'no-build', 'push'],
  parse: async (text) => {
    if (/^[^:]+(?::\d+)?$/.test(text)) return text;
    throw new Error('expected STACK or STACK:NUMBER');
  },
});

/** An older successful release is never chosen silently: it would be other code than the user expects. */
export async function promotedRelease(cluster: Cluster, source: string): Promise<Release> {
  const [stack = '', number] = source.split(':');
  const releases = await listReleases(cluster, stack);
  if (releases.length === 0) await requireFeature(cluster, 'releases');
  const release = releases.find((each) => number === undefined || each.number === Number(number));
  if (release !== undefined && (number !== undefined || isSuccessful(release))) return release;
  const cause =
    release === undefined
      ? 'release not found'
      : `its newest release, ${release.number}, has the outcome ${release.outcome}`;
  throw new CommandError(
    `cannot use the images of ${source}: ${cause}; choose ${stack}:NUMBER from "skein stack history ${stack}"`,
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
