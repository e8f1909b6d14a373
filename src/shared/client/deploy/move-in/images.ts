/** A move from Docker Compose upgrades nothing: a new service keeps the image of its container (MOVE1, MOVE2). */
import { pullPolicyOf } from '../../../model/images/pull-policy.ts';
import { containerOf, withContainer } from '../../../spec/edit.ts';
import { canonicalImage, isImmutable, withTag } from '../../../spec/image-names.ts';
import type { ServiceSpec } from '../../../wire/gen/specs.ts';
import type { Cluster, Control } from '../../cluster.ts';
import { ClientError } from '../../errors.ts';
import { type ResolveOptions, withDigests } from '../../image-digests.ts';
import { listReleases } from '../../releases.ts';
import { nameOf } from '../draft.ts';
import type { OldContainer, OldProject } from './project.ts';

type Specs = readonly ServiceSpec[];

type Clients = {
  readonly control: Pick<Control, 'ListServices' | 'ListNodes'>;
  readonly releases: Pick<Cluster['releases'], 'ListReleases'>;
};

/** For each spec, the container of Compose that it replaces, if both have the same tag. */
async function predecessorsOf(cluster: Clients, containers: OldProject, specs: Specs) {
  if (containers.length === 0) return [];
  const { services } = await cluster.control.ListServices({});
  const stored = new Map(services.map((each) => [nameOf(each), containerOf(each.spec).image]));
  const releases = await listReleases(cluster, containers[0]?.project ?? '');
  const isMoved = releases.some(({ outcome }) => outcome === 'succeeded');
  return specs.map((spec) => {
    const [{ name, labels }, { image }] = [spec.annotations, containerOf(spec)];
    // With these two policies, "docker compose up" would not keep the container's image either.
    const policy = pullPolicyOf(labels);
    if (isImmutable(image) || policy === 'always' || policy === 'never') return undefined;
    const alike = containers.filter((each) => canonicalImage(each.image) === canonicalImage(image));
    const isLeft = ({ service }: OldContainer): boolean =>
      !stored.has(service) && specs.every(({ annotations }) => annotations.name !== service);
    const old = alike.find(({ service }) => service === name) ?? alike.find(isLeft);
    // The --yes of a repeated move must not upgrade the services that the first attempt has created.
    const isContinued = !isMoved && stored.get(name)?.endsWith(`@${old?.digest}`) === true;
    return isContinued || !stored.has(name) ? old : undefined;
  });
}

/**
 * Pins a stack's services: to the images of Compose's containers, and otherwise to those of the registries.
 *
 * @throws ClientError if a registry's image would get the data of one that cannot be compared with it
 */
export async function withStackDigests(
  cluster: Clients,
  project: OldProject,
  specs: Specs,
  options: ResolveOptions,
): Promise<Specs> {
  const old = options.which === 'always' ? [] : await predecessorsOf(cluster, project, specs);
  const kept = specs.map((spec, at) => {
    const [tag, digest = ''] = [withTag(containerOf(spec).image), old[at]?.digest];
    return digest === '' ? spec : withContainer(spec, { image: `${tag}@${digest}` });
  });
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
