/** Finds the release with which visitors' requests began to fail, and keeps rollbacks away from it (RLS90). */
import { labelledRoutes } from '../../shared/model/http-routes.ts';
import { millisOf } from '../../shared/model/time.ts';
import type { LockedStackRequest, StoredRelease } from '../../shared/wire/gen/releases.ts';
import { type Broken, brokenRequests } from '../../shared/model/broken-requests.ts';
import type { View } from '../store/view.ts';
import type { ReleasesContext } from './context.ts';
import { requireLock } from './locks.ts';
import { servicesOf } from './snapshot.ts';
import { RELEASE, releaseKey, releasesOf } from './stored.ts';

/** A request that still worked this long after a deploy was not broken by it. */
const SETTLED_MS = 30_000;

export function blamedRelease(
  view: View,
  stack: string,
  { firstAgeMs, goodAgeMs }: Broken,
  nowMs: number,
): StoredRelease | undefined {
  const workedMs = nowMs - Math.max(firstAgeMs, goodAgeMs);
  const [suspect, previous] = releasesOf(view, stack).filter(
    ({ release }) => millisOf(release.time) <= nowMs - firstAgeMs,
  );
  if (!suspect || !previous || workedMs < millisOf(previous.release.time)) return undefined;
  // A release's last write is that of its outcome.
  const secret = view.secrets.get(RELEASE.entry(view, releaseKey(suspect.release))?.id ?? '');
  return workedMs <= millisOf(secret?.meta.updatedAt) + SETTLED_MS ? suspect : undefined;
}

/** Call before a release begins. Until then, the requests may recover, and no rollback returns to what runs. */
export async function failBlamed(
  { store, env, responsesOf }: ReleasesContext,
  request: LockedStackRequest,
): Promise<void> {
  const serviceIds = store
    .view((view) => servicesOf(view, request.stack))
    .flatMap(({ id, spec }) => (labelledRoutes(spec.annotations.labels).length > 0 ? id : []));
  if (serviceIds.length === 0 || responsesOf === undefined) return;
  const parts = await responsesOf(serviceIds);
  const nowMs = env.nowMs();
  for (const broken of serviceIds.flatMap((id) => brokenRequests(parts, id))) {
    if (!broken.confirmed) continue;
    await store.update((tx) => {
      requireLock(tx, request);
      const stored = blamedRelease(tx, request.stack, broken, nowMs);
      if (stored === undefined || ['deploying', 'failed'].includes(stored.release.outcome)) return;
      const error = `${broken.name} worked before this release, and kept failing with it`;
      const release = { ...stored.release, outcome: 'failed', error };
      RELEASE.put(tx, env.newId, { ...stored, release }, releaseKey(release));
    });
  }
}
