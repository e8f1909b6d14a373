/** The problems of a failed deploy that its command has reported, while the previous release still serves (ALR15). */
import { isSuccessful } from '../../../shared/client/deploy/releases.ts';
import { classOf } from '../../../shared/model/monitoring/problems.ts';
import { jobTest } from '../../../shared/model/services/releases.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Problem } from '../../../shared/wire/gen/problems.ts';
import type { View } from '../../cluster/store/view.ts';
import { servicesOf } from '../../workloads/releases/snapshot.ts';
import { RELEASE } from '../../workloads/releases/stored.ts';
import { censusOf } from '../problems/conditions/census.ts';

function serves(view: View, stack: string): boolean {
  const services = servicesOf(view, stack);
  const isJob = jobTest(services.map(({ spec }) => spec));
  return services.every((service) => {
    const { serving, isIdle } = censusOf(service, view);
    return serving > 0 || isIdle || isJob(service.spec);
  });
}

function wasReported(view: View, { code, kind, objectId, name, stack, since }: Problem): boolean {
  const [own, ...earlier] = RELEASE.entries(view)
    .filter(({ release }) => release.stack === stack && millisOf(release.time) <= millisOf(since))
    .filter(({ release }) => !release.automatic || release.outcome === 'failed')
    .toSorted((a, b) => b.release.number - a.release.number);
  if (own === undefined || !earlier.some(({ release }) => isSuccessful(release))) return false;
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
      .filter((problem) => wasReported(view, problem) && serves(view, problem.stack))
      .map(({ key }) => key),
  );
