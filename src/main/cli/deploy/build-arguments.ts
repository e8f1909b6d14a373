/** Records the build arguments of a release, and compares them in a promotion. Their values stay on this machine (CHG50). */
import { originOf } from '../../../shared/client/build-origin.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { ifOffered } from '../../../shared/client/consequences/check.ts';
import { type Finding, warning } from '../../../shared/client/consequences/facts.ts';
import { DIGEST_LABEL, digestOf, holds } from '../../../shared/client/deploy/versions.ts';
import { scopedName } from '../../../shared/model/stack-names.ts';
import type { Build } from '../../../shared/stack/build.ts';
import type { BuildArgument, Release } from '../../../shared/wire/gen/releases.ts';
import type { ServiceSpec } from '../../../shared/wire/gen/specs.ts';
import { pairOf } from '../images/base-images.ts';
import { namesText } from '../present/plan.ts';

const valuesOf = ({ recipe }: Build): ReadonlyMap<string, string> =>
  new Map(recipe.args.map(pairOf));

/** @param specs with their images. A service that got its image from a registry has no record. */
export const recordedArguments = (
  builds: readonly Build[],
  specs: readonly ServiceSpec[],
): readonly BuildArgument[] =>
  builds
    .filter(({ service }) =>
      specs.some((spec) => spec.annotations.name === service && originOf(spec) !== undefined),
    )
    .flatMap((build) =>
      Array.from(valuesOf(build), ([name, value]) => ({
        service: build.service,
        name,
        digest: digestOf(Buffer.from(value)),
      })),
    );

export async function argumentDangers(
  { releases }: Pick<Cluster, 'releases'>,
  builds: readonly Build[],
  { stack, number }: Release,
): Promise<readonly Finding[]> {
  // A Docker Engine as leader has recorded none, and a viewer, who may not ask, can only make a dry run.
  const listed = await ifOffered(releases.ListBuildArguments({ stack, number }));
  return builds.flatMap((build) => {
    const values = valuesOf(build);
    const isSame = ({ name, digest }: BuildArgument): boolean => {
      const value = values.get(name);
      return value !== undefined && holds({ [DIGEST_LABEL]: digest }, Buffer.from(value));
    };
    const names = (listed?.buildArguments ?? [])
      .filter((each) => each.service === scopedName(stack, build.key) && !isSame(each))
      .map(({ name }) => name);
    if (names.length === 0) return [];
    const text =
      `service ${build.service} gets an image that ${stack} has built with other build arguments: ${namesText(names, Infinity)}. ` +
      'Give them the same values in both stacks, or deploy without --images-from';
    return warning('build-arguments', build.service, '', text);
  });
}
