/** Built images for a cluster whose nodes all use the engine that built them. */
import { createHash } from 'node:crypto';
import { preferringLocal } from '../../../shared/model/images/pull-policy.ts';
import { containerOf, withContainer } from '../../../shared/spec/edit.ts';
import type { Build } from '../../../shared/stack/build.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { type DockerCli, DockerError, explained, type LocalImage } from './docker-cli.ts';

const TAG = /:build-[\da-f]{12}$/;

/** From the content, not the ID: with containerd's image store that may change although the content does not. */
function tagOf({ diffIds, settings }: LocalImage): string {
  const hash = createHash('sha256').update(JSON.stringify([diffIds, settings]));
  return `build-${hash.digest('hex').slice(0, 12)}`;
}

type Built = {
  readonly build: Build;
  readonly image: LocalImage;
  readonly spec: ServiceSpec;
  readonly stored: ServiceSpec | undefined;
};

/** Gives the image a tag of its own, so that a new build is an update and a rollback finds the previous one. */
export function withLocalImage(
  docker: DockerCli,
  { build, image, spec, stored }: Built,
): Promise<ServiceSpec> {
  return explained(`tag the image of service ${build.key}`, async () => {
    const repository = build.repository.replace('/', '-');
    const tagged = `${repository}:${tagOf(image)}`;
    await docker.output(['tag', '--', image.id, tagged]);
    const before = stored && containerOf(stored).image;
    if (before !== tagged) await removeOlder(docker, repository, [tagged, before]);
    return withContainer(
      { ...spec, annotations: preferringLocal(spec.annotations) },
      { image: tagged },
    );
  });
}

async function removeOlder(
  docker: DockerCli,
  repository: string,
  kept: readonly (string | undefined)[],
): Promise<void> {
  const list = await docker.output(['images', '--format={{.Repository}}:{{.Tag}}', repository]);
  for (const name of list.split('\n').filter((each) => TAG.test(each) && !kept.includes(each))) {
    try {
      // Without --no-prune the legacy builder would lose its cache.
      await docker.output(['rmi', '--no-prune', name]);
    } catch (error) {
      // A container still uses it. A later build removes it.
      if (!(error instanceof DockerError && /conflict|in use/i.test(error.message))) throw error;
    }
  }
}

export const isLocalBuild = (image: string): boolean => TAG.test(image);
