/** Removes expired restore points from the repositories of all their volumes (BAK34). */
import { DEFAULT_RETENTION } from '../../../shared/model/backups.ts';
import { pointIdOf, restorePoints } from '../../../shared/model/restore-points.ts';
import { backupStateOf, snapshotsInUse } from '../backup-state.ts';
import { expiredPoints } from './expiry.ts';
import { readHistory } from './history.ts';
import { writableTarget } from './hold.ts';
import { applicationOf } from './members.ts';
import { allTargets } from './stored.ts';
import type { Term } from './term.ts';
import { type Group, isRegular } from './volume-backup.ts';

/** Call it in the queue of the group. It removes nothing unless it can read every repository. */
export async function applyRetention(term: Term, group: Group, signal: AbortSignal): Promise<void> {
  const { store, queue } = term;
  const [first] = group;
  const own = new Set(group.map(({ id }) => id));
  const others = store.view((view) =>
    applicationOf(view, first)
      .filter(({ id }) => !own.has(id))
      .map((each) => {
        const to = (isRegular(view, first) && each.backup.to) || first.backup.to;
        return { ...each, backup: { ...each.backup, to } };
      }),
  );
  const members = [...group, ...others];
  const histories = [];
  for (const { id: recordId, record, backup } of members) {
    const hasRepository = store.view((view) =>
      allTargets(view).some(
        ({ target }) =>
          target.name.toLowerCase() === backup.to.toLowerCase() &&
          backupStateOf(view, recordId)?.targetIds.includes(target.id),
      ),
    );
    if (hasRepository)
      histories.push(
        await readHistory(term, { recordId, name: record.name, target: backup.to }, signal),
      );
  }
  const points = restorePoints(histories.flatMap(({ backups }) => backups));
  const retentions = new Map(
    members.map(({ id, backup }) => [id, backup.keep ?? DEFAULT_RETENTION]),
  );
  const inUse = new Set(store.view(snapshotsInUse).map(({ id }) => id));
  // A point with a volume that other work is using is left to the next backup.
  const expired = expiredPoints(points, retentions).filter(({ backups }) =>
    backups.every(
      ({ id, recordId }) => !inUse.has(id) && (own.has(recordId) || !queue.isBusy(recordId)),
    ),
  );
  const kept = new Set(points.flatMap((point) => (expired.includes(point) ? [] : point.backups)));
  const expiredIds = new Set(expired.map(({ id }) => id));
  const removals = histories.map(async ({ repository, backups, of }) => {
    const ids = backups.flatMap((each) =>
      expiredIds.has(pointIdOf(each)) && !kept.has(each) ? each.id : [],
    );
    if (ids.length === 0) return;
    store.view((view) => writableTarget(view, of.target));
    const keys = [`removal ${first.id}`, ...(own.has(of.recordId) ? [] : [of.recordId])];
    // The first key runs one restic at a time.
    await queue.run(keys, () => repository.remove(...ids));
  });
  for (const result of await Promise.allSettled(removals))
    if (result.status === 'rejected') throw result.reason;
}
