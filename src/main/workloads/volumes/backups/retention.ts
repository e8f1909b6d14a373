/** Removes expired restore points from the repositories of all their volumes (BAK34, BAK39). */
import { DEFAULT_RETENTION } from '../../../../shared/model/backups/backups.ts';
import { pointIdOf, restorePoints } from '../../../../shared/model/backups/restore-points.ts';
import { millisOf } from '../../../../shared/model/time.ts';
import { sideBySide } from '../../../../shared/restic/side-by-side.ts';
import { releasesOf } from '../../releases/stored.ts';
import { backupStateOf, snapshotsInUse } from '../backup-state.ts';
import { expiredPoints } from './expiry.ts';
import { readHistory, readSnapshots } from './history.ts';
import { writableTarget } from './hold.ts';
import { applicationOf } from './members.ts';
import { allTargets } from './stored.ts';
import type { Term } from './term.ts';
import type { Place } from './unknown.ts';
import { type Group, isRegular, KEEP_ALL } from './volume-backup.ts';

type Reader = Pick<Term, 'store' | 'open' | 'queue' | 'clusterId' | 'stacks'>;

const keyOf = ({ target, recordId }: Place): string => `${recordId} ${target.toLowerCase()}`;

/** Reads each repository once, if its volume was ever backed up there. */
function readHistories(term: Reader, places: readonly Place[], signal: AbortSignal) {
  const hasRepository = (place: Place): boolean =>
    term.store.view((view) =>
      allTargets(view).some(
        ({ target }) =>
          target.name.toLowerCase() === place.target.toLowerCase() &&
          backupStateOf(view, place.recordId)?.targetIds.includes(target.id),
      ),
    );
  const distinct = [...new Map(places.map((each) => [keyOf(each), each])).values()];
  return sideBySide(distinct.filter(hasRepository), (place) =>
    readHistory(term, place, signal, (each) => readSnapshots(term, place, each)),
  );
}

/** The points of these repositories, including the parts whose volumes were removed or now use another target. */
async function readPoints(term: Reader, places: readonly Place[], signal: AbortSignal) {
  const histories = await readHistories(term, places, signal);
  const listed = histories.flatMap(({ backups }) => backups);
  const read = new Set(places.map(keyOf));
  const unread = listed
    .flatMap(({ point, target }) =>
      (point?.parts ?? []).map(({ recordId, name }) => ({ recordId, name, target })),
    )
    .filter((place) => !read.has(keyOf(place)));
  const pointIds = new Set(listed.map(pointIdOf));
  const further = (await readHistories(term, unread, signal))
    .flatMap(({ backups }) => backups)
    .filter((backup) => pointIds.has(pointIdOf(backup)));
  return { histories, points: restorePoints([...listed, ...further]) };
}

/** Call it in the queue of the group. It removes nothing unless it can read every repository. */
export async function applyRetention(
  term: Reader,
  group: Group,
  signal: AbortSignal,
): Promise<void> {
  const { store, queue } = term;
  const [first] = group;
  const own = new Set(group.map(({ id }) => id));
  const others = store.view((view) =>
    applicationOf(view, first)
      .filter(({ id }) => !own.has(id))
      .map((each) => {
        const to = (isRegular(view, first) && each.backup.to) || first.backup.to;
        // Its settings say nothing about the backups in a target that they do not name.
        const keep = to === each.backup.to ? each.backup.keep : KEEP_ALL;
        return { ...each, backup: { ...each.backup, to, keep } };
      }),
  );
  const members = [...group, ...others];
  const places = members.map(({ id, record, backup }) => ({
    recordId: id,
    name: record.name,
    target: backup.to,
  }));
  const { histories, points } = await readPoints(term, places, signal);
  const retentions = new Map(
    members.map(({ id, backup }) => [id, backup.keep ?? DEFAULT_RETENTION]),
  );
  const stacks = new Set(points.map(({ stack }) => stack));
  const migrationsMs = store
    .view((view) => [...stacks].flatMap((stack) => releasesOf(view, stack)))
    .flatMap(({ release }) => (release.jobs.length > 0 ? millisOf(release.time) : []));
  const inUse = new Set(store.view(snapshotsInUse).map(({ id }) => id));
  // A volume that was removed or has another target keeps its backups, so their points stay whole.
  const removable = new Set(places.map(keyOf));
  // A point with a volume that other work is using is left to the next backup.
  const expired = expiredPoints(points, retentions, migrationsMs)
    .filter(({ backups }) => backups.every((each) => removable.has(keyOf(each))))
    .filter(({ backups }) =>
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
