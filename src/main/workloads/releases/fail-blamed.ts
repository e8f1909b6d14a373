/** Keeps rollbacks away from releases that turned out to be broken after their deploy (RLS90, RLS91). */
import { type Broken, brokenRequests } from '../../../shared/model/monitoring/broken-requests.ts';
import { labelledRoutes } from '../../../shared/model/routes/http-routes.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { LockedStackRequest, Release } from '../../../shared/wire/gen/releases.ts';
import type { View } from '../../cluster/store/view.ts';
import { blameForRequest, endMsOf } from './blame.ts';
import type { ReleasesContext } from './context.ts';
import { requireLock } from './locks.ts';
import { servicesOf } from './snapshot.ts';
import { RELEASE, releaseKey } from './stored.ts';

type Verdict = Pick<Release, 'number' | 'outcome' | 'error'>;

function verdictsFor(view: View, stack: string, broken: Broken, nowMs: number): Verdict[] {
  const blame = blameForRequest(view, stack, broken, nowMs);
  if (blame === undefined) return [];
  const worked = `${broken.method} ${broken.path} worked before release ${blame.release.number}`;
  const failed = { outcome: 'failed', error: `${worked}, and kept failing with this one` };
  const unverified = { outcome: 'unverified', error: `${worked}, and has not succeeded since` };
  const later = blame.later.flatMap((release, index) => {
    const { number, time, outcome } = release;
    const hasFailedSince = nowMs - broken.lastAgeMs > endMsOf(view, release);
    if (index === 0 && outcome === 'succeeded' && hasFailedSince) return { number, ...failed };
    return nowMs - broken.goodAgeMs < millisOf(time) ? { number, ...unverified } : [];
  });
  return [{ number: blame.release.number, ...failed }, ...later];
}

async function ofRequests(
  { store, env, responsesOf }: ReleasesContext,
  stack: string,
): Promise<Verdict[]> {
  const serviceIds = store
    .view((view) => servicesOf(view, stack))
    .flatMap(({ id, spec }) => (labelledRoutes(spec.annotations.labels).length > 0 ? id : []));
  if (serviceIds.length === 0 || responsesOf === undefined) return [];
  const parts = await responsesOf(serviceIds);
  return serviceIds
    .flatMap((id) => brokenRequests(parts, id))
    .filter(({ confirmed }) => confirmed)
    .flatMap((broken) => store.view((view) => verdictsFor(view, stack, broken, env.nowMs())));
}

/** Call before a release begins. Until then, the stack may recover, and no rollback returns to what runs. */
export async function failBlamed(
  context: ReleasesContext,
  request: LockedStackRequest,
): Promise<void> {
  const { stack } = request;
  for (const verdict of await ofRequests(context, stack)) {
    await context.store.update((tx) => {
      requireLock(tx, request);
      const key = releaseKey({ stack, number: verdict.number });
      const stored = RELEASE.get(tx, key);
      if (stored === undefined) return;
      const { outcome, error } = stored.release;
      const isRecorded = outcome === verdict.outcome && error !== '';
      if (isRecorded || outcome === 'deploying' || outcome === 'failed') return;
      const release = { ...stored.release, ...verdict };
      RELEASE.put(tx, context.env.newId, { ...stored, release }, key);
    });
  }
}
