/** A new leader reads its targets once, so that unknown backups are reported before the next backup is due (BAK79). */
import { setTimeout as sleep } from 'node:timers/promises';
import { backoffMs } from '../../../../shared/kit/backoff.ts';
import { hasFailure } from '../../../../shared/restic/output.ts';
import { readSnapshots } from './history.ts';
import { listRepositories } from './listing.ts';
import { storedStacksOf } from './repository-stacks.ts';
import { allTargets, clusterAccess, type Target, volumeAccess } from './stored.ts';
import type { Term } from './term.ts';
import { compareWithStarts, stateIn } from './unknown.ts';

/** A share may be mounted after the manager has started. */
const RETRY = { firstMs: 10_000, maxMs: 3_600_000 };

/** Damaged snapshots are reported by backups and listings. */
const ignoreDamage = (): void => undefined;

/** @param done the paths of the repositories that an earlier attempt has read */
async function surveyTarget(term: Term, stored: Target, done: Set<string>, signal: AbortSignal) {
  const target = stored.target.name;
  const state = await term.open(clusterAccess(stored), signal);
  await compareWithStarts(term, stateIn(target), await state.snapshots(ignoreDamage));
  const failures: unknown[] = [];
  for (const volume of await listRepositories(stored, signal)) {
    const place = { ...volume, target };
    const access = volumeAccess(stored, volume);
    if (done.has(access.location + access.path)) continue;
    if (term.store.view((view) => storedStacksOf(view, place)) !== undefined) continue;
    try {
      await readSnapshots(term, place, await term.open(access, signal), ignoreDamage);
    } catch (error) {
      signal.throwIfAborted();
      // Another cluster's repository may have another passphrase, and a first backup may have failed.
      if (!hasFailure(error, 'wrong-password') && !hasFailure(error, 'no-repository')) {
        failures.push(error);
        continue;
      }
    }
    done.add(access.location + access.path);
  }
  if (failures.length > 0) throw failures[0];
}

/** Resolves when all targets have been read. @throws only if it is cancelled */
export async function surveyTargets(term: Term, signal: AbortSignal): Promise<void> {
  const done = new Set<string>();
  for (let retries = 0; ; retries += 1) {
    const left = term.store.view(allTargets).filter(({ target }) => !done.has(target.id));
    if (left.length === 0) return;
    if (retries > 0) await sleep(backoffMs(RETRY, retries - 1), undefined, { signal });
    for (const stored of left) {
      try {
        await surveyTarget(term, stored, done, signal);
        done.add(stored.target.id);
      } catch (error) {
        signal.throwIfAborted();
        term.log.warn({ error, target: stored.target.name }, 'cannot read a backup target');
      }
    }
  }
}
