/** Finds the release with which requests began to fail (RLS90, RLS91). */
import { isSuccessful } from '../../../shared/client/deploy/releases.ts';
import { skeinCommand } from '../../../shared/client/diagnosis/diagnosis.ts';
import type { Broken } from '../../../shared/model/monitoring/broken-requests.ts';
import { millisOf } from '../../../shared/model/time.ts';
import { stackOf } from '../../../shared/stack/labels.ts';
import type { Release, StoredRelease } from '../../../shared/wire/gen/releases.ts';
import { TaskState } from '../../../shared/wire/gen/types.ts';
import type { View } from '../../cluster/store/view.ts';
import { digestsOf } from './snapshot.ts';
import { checkOf, RELEASE, releaseKey, releasesOf } from './stored.ts';

/** What still worked this long after a deploy was not broken by it. */
const SETTLED_MS = 30_000;
const SUSPECTS_MAX = 3;

export type Blame = {
  readonly release: Release;
  /** The releases after it, the newest first. */
  readonly later: readonly Release[];
  /** The last successful release before it. The stack does not run that one. */
  readonly good: Release | undefined;
};

export const rollbackCommand = ({ stack, number }: Release): string =>
  skeinCommand('stack', 'rollback', stack, String(number));

/** A release's last write is that of its outcome. */
export const endMsOf = (view: View, release: Release): number =>
  millisOf(view.secrets.get(RELEASE.entry(view, releaseKey(release))?.id ?? '')?.meta.updatedAt);

/** Undefined for a first release, and for one that was rolled back: what fails after that has another cause. */
function blameAt(view: View, all: readonly StoredRelease[], index: number): Blame | undefined {
  const release = all[index]?.release;
  if (release === undefined || release.undone || index === all.length - 1) return undefined;
  const good = all.slice(index + 1).find((each) => isSuccessful(each.release));
  const later = all.slice(0, index).map((each) => each.release);
  const hasRunGood = [digestsOf(view, release.stack), ...all.slice(0, index + 1)].some(
    ({ digest }) => digest !== '' && digest === good?.digest,
  );
  const isLeft = later.some(
    ({ restores, outcome }) => restores > 0 && restores < release.number && outcome !== 'failed',
  );
  return hasRunGood || isLeft ? undefined : { release, later, good: good?.release };
}

/** When the last task that the release replaced had stopped. For a change that replaced none, its deploy's end. */
function replacedMsOf(view: View, release: Release, endMs: number): number {
  const beginMs = millisOf(release.time);
  const times = release.changed.flatMap((name) => {
    const stopped = view.tasks
      .byService(view.services.byName(name)?.id ?? '')
      .filter((row) => row.createdAtMs < beginMs && row.desiredState > TaskState.RUNNING)
      .map((row) => (row.state > TaskState.RUNNING ? row.appliedAtMs : Infinity))
      .filter((ms) => ms >= beginMs);
    return stopped.length > 0 ? stopped : endMs;
  });
  if (times.length === 0) return endMs;
  return Math.min(
    times.reduce((a, b) => Math.max(a, b)),
    endMs + SETTLED_MS,
  );
}

export function blameForRequest(
  view: View,
  stack: string,
  { firstAgeMs, goodAgeMs }: Broken,
  nowMs: number,
): Blame | undefined {
  const failedMs = nowMs - firstAgeMs;
  const workedMs = Math.min(failedMs, nowMs - goodAgeMs);
  const all = releasesOf(view, stack);
  const index = all.findIndex(({ release }) => millisOf(release.time) <= failedMs);
  const blame = blameAt(view, all, index);
  if (blame === undefined) return undefined;
  const { release, good } = blame;
  const endMs = checkOf(view, release) ? nowMs : endMsOf(view, release);
  const beganWithDeploy = failedMs <= endMs;
  const workedUntilDeploy =
    workedMs >= millisOf(good?.time) && workedMs <= replacedMsOf(view, release, endMs);
  return beganWithDeploy || workedUntilDeploy ? blame : undefined;
}

/** Tells a rollout which release has broken the request, and whose logs may say why. */
export function withBlame(view: View, serviceId: string, broken: Broken, nowMs: number): Broken {
  const service = view.services.get(serviceId);
  const stack = service && stackOf(service);
  const blame = stack === undefined ? undefined : blameForRequest(view, stack, broken, nowMs);
  if (blame === undefined) return broken;
  const [newest] = releasesOf(view, blame.release.stack);
  // A fix that has not stored all its changes yet cannot be expected to work.
  if (newest?.release.outcome === 'deploying' && newest.digest === '') return broken;
  const changedServices = blame.release.changed
    .filter((name) => view.services.byName(name) !== undefined)
    .filter((name) => !blame.release.jobs.includes(name))
    .slice(0, SUSPECTS_MAX);
  return { ...broken, release: blame.release.number, changedServices };
}
