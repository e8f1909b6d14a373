/**
 * `--resolve-image`: what the tag of an image means now, as its registry tells this machine's Docker Engine. All nodes
 * then run the same image, and a tag that moved is a change.
 */
import Docker from 'dockerode';
import { withoutVariables } from '../../../shared/kit/without-variables.ts';
import { Platform } from '../../../shared/wire/gen/types.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import type { Control } from '../connection.ts';
import { findEngine } from '../engine.ts';
import { IMAGE_LABEL } from '../stacks.ts';
import { containerOf, withContainer, withPlacement } from '../../spec/edit.ts';
import { whyOf } from '../../kit/why.ts';

/** Of which images: of all, or of those that the files name otherwise than before. */
export type Resolving = 'always' | 'changed';

export type ResolveOptions = {
  readonly which: Resolving;
  readonly warn: (text: string) => void;
  readonly environment?: Readonly<Record<string, string | undefined>>;
};

/** The specs with digests; one that can't be had is told, and its nodes pull what the tag means to them. */
export async function withDigests(
  control: Control,
  services: readonly ServiceSpec[],
  { which, warn, environment = process.env }: ResolveOptions,
): Promise<readonly ServiceSpec[]> {
  const before = new Map(
    (await control.ListServices({})).services.map(({ spec }) => [
      spec.annotations.name,
      spec.annotations.labels[IMAGE_LABEL],
    ]),
  );
  const isMeant = ({ annotations: { name, labels } }: ServiceSpec): boolean =>
    which === 'always' || labels[IMAGE_LABEL] !== before.get(name);
  const { socketPath, isThere, says } = await findEngine(undefined, environment);
  const engine = withoutVariables(process.env, 'DOCKER_', () => new Docker({ socketPath }));
  return Promise.all(
    services.map(async (spec) => {
      const { image } = containerOf(spec);
      if (image.includes('@') || !isMeant(spec)) return spec;
      try {
        if (!isThere) throw new Error(says);
        return await resolved(spec, engine);
      } catch (error) {
        const why = whyOf(error);
        warn(
          `Warning: ${image} has no digest (${why}); each node pulls what the tag means to it\n`,
        );
        return spec;
      }
    }),
  );
}

async function resolved(spec: ServiceSpec, engine: Docker): Promise<ServiceSpec> {
  const { image, pullOptions } = containerOf(spec);
  const key = pullOptions?.registryAuth ?? '';
  const { Descriptor, Platforms } = await engine
    .getImage(image)
    .distribution(key === '' ? {} : { authconfig: { key } });
  const pinned = withContainer(spec, { image: `${image}@${Descriptor.digest}` });
  return withPlacement(pinned, {
    platforms: (Platforms ?? []).map(({ architecture, os }) =>
      // A node of this kind does not say which of them it is.
      Platform.create({ architecture: architecture === 'arm' ? '' : architecture, os }),
    ),
  });
}
