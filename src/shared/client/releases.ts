/** Reads the releases of a stack. */
import { Code, unless } from '../rpc/errors.ts';
import type { Release } from '../wire/gen/releases.ts';
import type { Cluster } from './cluster.ts';

/** The newest first. Empty if the leader is a Docker Engine. */
export const listReleases = async (
  { releases }: { readonly releases: Pick<Cluster['releases'], 'ListReleases'> },
  stack: string,
): Promise<readonly Release[]> =>
  (await unless(Code.UNIMPLEMENTED, releases.ListReleases({ stack })))?.releases ?? [];

export const isSuccessful = ({ outcome, restorable }: Release): boolean =>
  outcome === 'succeeded' && restorable;

/** Such as `succeeded (rollback to 3)`. */
export function outcomeText({ outcome, restores, undone, upgrades }: Release): string {
  const except = upgrades.length === 0 ? '' : `, except ${upgrades.join(', ')}`;
  if (undone) return `${outcome} (rolled back${except})`;
  return restores === 0 ? outcome : `${outcome} (rollback to ${restores})`;
}

/** As `git describe --always --dirty` prints it. */
export const commitText = ({ commit, dirty }: Pick<Release, 'commit' | 'dirty'>): string =>
  `${commit.slice(0, 7)}${dirty ? '-dirty' : ''}`;

/** Such a deploy is a release even if it changes nothing, because a promotion looks for its commit (CHG18). */
export const isNewCommit = (
  { commit = '', dirty = false }: Partial<Pick<Release, 'commit' | 'dirty'>>,
  newest: Release,
): boolean => commit !== '' && !dirty && (commit !== newest.commit || newest.dirty);

const isUnfinished = ({ outcome }: Release): boolean =>
  outcome !== 'succeeded' && outcome !== 'unverified';

/** Whether the release has run a job and ended without storing its other changes. */
export const stoppedBeforeSwitch = (release: Release): boolean =>
  isUnfinished(release) && !release.restorable && release.jobs.length > 0;

/** An undo whose tasks fail too has restored the specs, but does not mark the release `undone`. */
const isTakenBack = ({ undone, outcome, current }: Release): boolean =>
  undone || (outcome === 'failed' && !current);

/**
 * The newest successful release that differs from what runs, and that no rollback has left behind. After a failed
 * migration it is the one that still runs, because the user means to undo that deploy. For the same reason there is
 * none if that deploy is already undone.
 */
export function previousRelease(releases: readonly Release[]): Release | undefined {
  const last = releases.find(
    (release) => release.restores === 0 || !(release.automatic || isUnfinished(release)),
  );
  if (last !== undefined && stoppedBeforeSwitch(last)) return releases.find(isSuccessful);
  if (last !== undefined && isTakenBack(last) && releases.find(isSuccessful)?.current === true)
    return undefined;
  let newest = Infinity;
  for (const release of releases) {
    if (release.number > newest) continue;
    const isGood =
      isSuccessful(release) || (release.blameless && release.restorable && !release.undone);
    // A restored release differs from what runs if the rollback has kept a service running.
    const runs = release.current || release.number === newest;
    if (isGood && !runs) return release;
    if (runs && release.restores > 0 && release.outcome !== 'failed') newest = release.restores;
  }
  return undefined;
}
