/** Whether a service's spec is known to work, so that a restart or a rollback need not watch it as long as new code (SVC136). */
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Service } from '../../../shared/wire/gen/objects.ts';
import type { Release, StoredRelease } from '../../../shared/wire/gen/releases.ts';
import type { View } from '../../cluster/store/view.ts';
import { serviceDigests, specsOf } from './snapshot.ts';
import { checkOf, releasesOf } from './stored.ts';

const knownDigests = new WeakMap<StoredRelease, ReadonlySet<string>>();

/** The unscaled digests of the release's services, without those that had no replicas. */
const digestsRunBy = (view: View, stored: StoredRelease): ReadonlySet<string> =>
  knownDigests.getOrInsertComputed(stored, () => {
    const run = specsOf(stored).services.filter(
      ({ mode }) => mode?.case !== 'replicated' || mode.value.replicas > 0n,
    );
    return new Set(run.map((spec) => serviceDigests(view, spec)[1]));
  });

/** Whether the release is a deploy or its undo, and has not ended. */
function isOpenDeploy(view: View, release: Release): boolean {
  if (release.restores > 0 && !release.automatic) return false;
  return release.outcome === 'deploying' || checkOf(view, release) !== undefined;
}

/**
 * Whether a successful release has run the spec. That does not count during a deploy, which may bring new code without
 * changing the spec, as with an image that was loaded again under its tag.
 */
export function wasReleased(view: View, service: Service): boolean {
  const releases = releasesOf(view, stackOf(service) ?? '');
  const [newest] = releases;
  if (newest === undefined || isOpenDeploy(view, newest.release)) return false;
  const [, digest] = serviceDigests(view, service.spec);
  return releases
    .filter(({ release }) => release.outcome === 'succeeded' && release.restorable)
    .some((stored) => digestsRunBy(view, stored).has(digest));
}
