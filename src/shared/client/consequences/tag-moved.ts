/** A service with data that restarts only because its image's tag has another digest now (CHG10). */
import { isJob } from '../../model/checks/service-checks.ts';
import { declaredSpecData } from '../../model/data/data.ts';
import type { Reports } from '../../model/services/databases.ts';
import { replacesRunningTasks } from '../../model/services/dirty.ts';
import { routesIn } from '../../model/routes/route-matching.ts';
import { isBuilt } from '../../model/images/built.ts';
import { containerOf, withContainer } from '../../spec/edit.ts';
import { canonicalImage, unpinned } from '../../spec/image-names.ts';
import { IMAGE_LABEL } from '../../stack/labels.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Finding, taskCount, warning } from './facts.ts';

const tagOf = (spec: ServiceSpec): string => canonicalImage(unpinned(containerOf(spec).image));

export const hasOfficialImage = (spec: ServiceSpec): boolean =>
  tagOf(spec).startsWith('docker.io/library/');

/**
 * The tags that move because the team has released its own code: those with a `build` key, and those behind a route,
 * apart from Docker's official images.
 */
export const ownTags = (
  services: readonly ServiceSpec[],
  builtImages: readonly string[],
): ReadonlySet<string> =>
  new Set([
    ...builtImages.map(canonicalImage),
    ...services.filter((spec) => routesIn([spec]).length > 0 && !hasOfficialImage(spec)).map(tagOf),
  ]);

export function* tagMoved(
  before: ServiceSpec,
  after: ServiceSpec,
  own: ReadonlySet<string>,
  reports: Reports,
): Iterable<Finding> {
  const { name, labels } = after.annotations;
  const [{ image: old }, { image }] = [containerOf(before), containerOf(after)];
  const isPinnedInFile = labels[IMAGE_LABEL]?.includes('@') === true;
  if (isBuilt(after) || isPinnedInFile || own.has(tagOf(after))) return;
  const hasMoved = old.includes('@') && image.includes('@') && tagOf(before) === tagOf(after);
  if (!hasMoved || canonicalImage(old) === canonicalImage(image)) return;
  const named = declaredSpecData(before).find(({ writes, kind }) => writes && kind !== 'anonymous');
  const data = named?.name ?? reports(before).imageVolumes[0];
  if (data === undefined || isJob(after) || taskCount(before) === 0) return;
  if (replacesRunningTasks(before, withContainer(after, { image: old }))) return;
  const text =
    `service ${name} has data, and restarts only because the tag ${unpinned(image)} has moved. ` +
    'Keep its image with --resolve-image changed, or name the services to deploy with --service';
  yield warning('tag-moved', name, data, text);
}
