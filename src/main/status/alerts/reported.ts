/** The problems of a failed deploy that its command has reported (ALR15). */
import { classOf } from '../../../shared/model/monitoring/problems.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Problem } from '../../../shared/wire/gen/problems.ts';
import type { View } from '../../cluster/store/view.ts';
import { RELEASE } from '../../workloads/releases/stored.ts';

function wasReported(view: View, { code, kind, objectId, name, stack, since }: Problem): boolean {
  const [own] = RELEASE.entries(view)
    .filter(({ release }) => release.stack === stack && millisOf(release.time) <= millisOf(since))
    .filter(({ release }) => !release.automatic || release.outcome === 'failed')
    .toSorted((a, b) => b.release.number - a.release.number);
  if (own === undefined) return false;
  const { outcome, changed, jobs } = own.release;
  if (kind === 'service' && !(code === 'job-failed' ? jobs : changed).includes(name)) return false;
  // Its command is still there, and will report it.
  if (outcome === 'deploying') return true;
  // An update that began after the release had ended is another command's.
  const updatedMs = millisOf(view.services.get(objectId)?.updateStatus?.startedAt);
  const endedMs = millisOf(view.secrets.get(own.id)?.meta.updatedAt);
  return outcome === 'failed' && !own.unattended && updatedMs <= endedMs;
}

/** Their keys. */
export const reportedProblems = (view: View, problems: readonly Problem[]): Set<string> =>
  new Set(
    problems
      .filter(({ code, stack }) => classOf(code).isOfDeploy && stack !== '')
      .filter((problem) => wasReported(view, problem))
      .map(({ key }) => key),
  );
