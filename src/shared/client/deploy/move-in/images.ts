/** A move from Docker Compose upgrades nothing: a new service keeps the image of its container (MOVE1, MOVE2). */
import { pullPolicyOf } from '../../../model/images/pull-policy.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { canonicalImage, isImmutable, withTag } from '../../../spec/image-names.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { type ResolveOptions, withDigests } from '../../image-digests.ts';
import { nameOf } from '../draft.ts';
import { type OldContainer, readOldProject } from './project.ts';

type Specs = readonly ServiceSpec[];

/** For each spec, the container of Compose that it replaces, if both have the same tag. */
async function predecessorsOf(
  cluster: Cluster,
  stack: string,
  specs: Specs,
): Promise<readonly (OldContainer | undefined)[]> {
  const { containers } = await readOldProject(cluster, stack);
  if (containers.length === 0) return [];
  const stored = new Set((await cluster.control.ListServices({})).services.map(nameOf));
  const names = stored.union(new Set(specs.map((spec) => nameOf({ spec }))));
  return specs.map((spec) => {
    const [{ name, labels }, { image }] = [spec.annotations, containerOf(spec)];
    // With these two policies, "docker compose up" would not keep the container's image either.
    const policy = pullPolicyOf(labels);
    if (stored.has(name) || isImmutable(image) || policy === 'always' || policy === 'never')
      return undefined;
    const alike = containers.filter((each) => canonicalImage(each.image) === canonicalImage(image));
    const renamed = alike.find(({ service }) => !names.has(service));
    return alike.find(({ service }) => service === name) ?? renamed;
  });
}

const pinnedLike = (spec: ServiceSpec, old: OldContainer | undefined): ServiceSpec =>
  old === undefined || old.digest === ''
    ? spec
    : withContainer(spec, { image: `${withTag(containerOf(spec).image)}@${old.digest}` });

export async function withComposeImages(
  cluster: Cluster,
  stack: string,
  specs: Specs,
): Promise<Specs> {
  const old = await predecessorsOf(cluster, stack, specs);
  return specs.map((spec, at) => pinnedLike(spec, old[at]));
}

/**
 * Pins a stack's services: to the images of Compose's containers, and otherwise to those of the registries.
 *
 * @throws ClientError if a registry's image would get the data of one that cannot be compared with it
 */
export async function withStackDigests(
  cluster: Cluster,
  stack: string,
  specs: Specs,
  options: ResolveOptions,
): Promise<Specs> {
  const old = options.which === 'always' ? [] : await predecessorsOf(cluster, stack, specs);
  const kept = specs.map((spec, at) => pinnedLike(spec, old[at]));
  const pinned = await withDigests(cluster.control, kept, options);
  const refusals = pinned.flatMap((spec, at) => {
    const container = old[at];
    if (container?.digest !== '' || container.mounts.length === 0) return [];
    if (!isImmutable(containerOf(spec).image)) return [];
    return (
      `cannot keep the image of service ${spec.annotations.name}: Docker Compose's container ${container.name} has data, and its ${container.image} has no digest of a registry. ` +
      `Set "pull_policy: missing" to use the image on node ${container.hostname}, or deploy with "--resolve-image always" to take the registry's`
    );
  });
  if (refusals.length > 0) throw new ClientError('refused', refusals);
  return pinned;
}
