/** Names the release that a stack runs, and the command that goes back from it, in the reason of a problem (RLS36). */
import { isSuccessful } from '../../../shared/client/releases.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { View } from '../../cluster/store/view.ts';
import { digestsOf } from '../../workloads/releases/snapshot.ts';
import { releasesOf } from '../../workloads/releases/stored.ts';

/** Whether the stack runs a failed release that is not undone, because it may have changed the data. */
export function runsStayingRelease(view: View, stack: string): boolean {
  const [newest] = releasesOf(view, stack);
  return newest?.stays === true && newest.unscaledDigest === digestsOf(view, stack).unscaledDigest;
}

/**
 * The end of a reason. Empty if the stack runs no release, a rollback, or its first successful release, or if
 * the way back has failed since.
 *
 * @param changed a service that the release must have changed
 */
export function releaseAdvice(view: View, stack: string | undefined, changed?: string): string {
  if (stack === undefined) return '';
  const history = releasesOf(view, stack);
  const all = history.filter(({ release }) => !release.undone);
  const { unscaledDigest } = digestsOf(view, stack);
  const running = all.find(
    (each) => each.unscaledDigest === unscaledDigest && each.release.changed.length > 0,
  );
  if (running === undefined) return '';
  const { number, restores, changed: names, jobs } = running.release;
  if (restores > 0 || (changed !== undefined && !names.includes(changed))) return '';
  const good = all.find(
    ({ release, digest }) =>
      release.number < number && isSuccessful(release) && digest !== running.digest,
  );
  if (good === undefined) return '';
  const hasFailed = history.some(
    ({ release }) =>
      release.number > number &&
      release.restores === good.release.number &&
      release.outcome === 'failed',
  );
  if (hasFailed) return '';
  const command = skeinCommand('stack', 'rollback', stack, String(good.release.number));
  const limit = jobs.length > 0 ? ', but does not undo its migration' : '';
  return `; release ${number} is running, and "${command}" goes back${limit}`;
}
