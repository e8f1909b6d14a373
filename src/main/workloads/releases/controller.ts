/** Abandons the jobs of a release whose client has gone without reporting an outcome (RLS10). */
import { RELEASES } from '../../../shared/model/services/releases.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { StoredRelease } from '../../../shared/wire/gen/releases.ts';
import type { Controller, Leading, Reconciliation } from '../../cluster/store/controller.ts';
import type { View } from '../../cluster/store/view.ts';
import { abandonJob } from './jobs.ts';
import { liveLock } from './locks.ts';
import { checkOf, LOCK, RELEASE, releaseKey, stackKey } from './stored.ts';

const KEY = 'releases';

export function releases({ store, env }: Leading): Controller {
  let ledSinceMs: number | undefined;

  /** When the client counts as gone. It could not renew its lock without a leader, so a new leader waits in full. */
  function goneAtMs(view: View, { release: { stack }, lockId }: StoredRelease): number {
    if (LOCK.get(view, stackKey(stack))?.lockId !== lockId) return 0;
    const renewedMs = millisOf(liveLock(view, stack, env.nowMs())?.renewedAt);
    return Math.max(renewedMs, ledSinceMs ?? 0) + RELEASES.lockMs;
  }

  return {
    name: KEY,
    ignoresTasks: true,
    onChanges(changes, enqueue) {
      if (changes.some(({ kind, object }) => kind === 'secret' && object.internal)) enqueue(KEY);
    },
    *reconcile(): Reconciliation {
      ledSinceMs ??= env.nowMs();
      for (;;) {
        const [next] = store.head((view) =>
          RELEASE.all(view)
            .filter(({ openJobs }) => openJobs.length > 0)
            // The leader waits for these jobs in the client's place.
            .filter(({ release }) => checkOf(view, release)?.isApplied !== true)
            .map((stored) => ({ stored, atMs: goneAtMs(view, stored) }))
            .toSorted((a, b) => a.atMs - b.atMs),
        );
        if (next === undefined || next.atMs > env.nowMs()) return next?.atMs;
        const { stored } = next;
        const [name = '', ...openJobs] = stored.openJobs;
        const key = releaseKey(stored.release);
        // Two writes, because a release may fill a raft entry.
        yield (tx) => abandonJob(tx, stored.release.stack, name);
        yield (tx) => {
          const now = RELEASE.get(tx, key);
          if (now?.openJobs[0] === name) RELEASE.put(tx, env.newId, { ...now, openJobs }, key);
        };
      }
    },
  };
}
