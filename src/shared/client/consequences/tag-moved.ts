/**
 * A service with data whose image's tag has another digest now (CHG10). The new image may convert that data, and Compose
 * would keep the old one. A team's own image in a registry looks like any other, so its file has to ask for the newest.
 */
import { isJob } from '../../model/checks/service-checks.ts';
import { declaredSpecData } from '../../model/data/data.ts';
import type { Reports } from '../../model/services/databases.ts';
import { isBuilt } from '../../model/images/built.ts';
import { pullPolicyOf } from '../../model/images/pull-policy.ts';
import { containerOf } from '../../spec/edit.ts';
import { canonicalImage, unpinned } from '../../spec/image-names.ts';
import { IMAGE_LABEL } from '../../stack/labels.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { type Finding, taskCount, warning } from './facts.ts';

const tagOf = (spec: ServiceSpec): string => canonicalImage(unpinned(containerOf(spec).image));

export const hasOfficialImage = (spec: ServiceSpec): boolean =>
  tagOf(spec).startsWith('docker.io/library/');

/** @param builtTags the canonical names of the images that have a `build` key */
export function* tagMoved(
  before: ServiceSpec,
  after: ServiceSpec,
  builtTags: ReadonlySet<string>,
  reports: Reports,
): Iterable<Finding> {
  const { name, labels } = after.annotations;
  const [{ image: old }, { image }] = [containerOf(before), containerOf(after)];
  const isPinnedInFile = labels[IMAGE_LABEL]?.includes('@') === true;
  if (isPinnedInFile || pullPolicyOf(labels) === 'always') return;
  if (isBuilt(after) || builtTags.has(tagOf(after))) return;
  const hasMoved = old.includes('@') && image.includes('@') && tagOf(before) === tagOf(after);
  if (!hasMoved || canonicalImage(old) === canonicalImage(image)) return;
  const named = declaredSpecData(before).find(({ writes, kind }) => writes && kind !== 'anonymous');
  const data = named?.name ?? reports(before).imageVolumes[0];
  if (data === undefined || isJob(after) || taskCount(before) === 0) return;
  const text =
    `service ${name} has data, and gets another image because the tag ${unpinned(image)} has moved. ` +
    'Set "pull_policy: always" to take each new image, as for your own code, or "pull_policy: missing" to keep the running one. To update it once, deploy with --service';
  yield warning('tag-moved', name, data, text);
}
