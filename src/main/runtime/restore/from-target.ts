/** Fetches the cluster's state from a backup target, for `skein cluster restore --from`. */
import { BackupRepository } from '../../../shared/wire/gen/backups.ts';
import { CLUSTER_REPOSITORY } from '../../../shared/model/backups/backups.ts';
import { hasFailure } from '../../../shared/restic/output.ts';
import type { Snapshot } from '../../../shared/restic/repository.ts';
import { claimFilesOf } from '../../workloads/volumes/backups/claim-files.ts';
import {
  isInHistory,
  parseClaims,
  UNKNOWN_TAG,
} from '../../workloads/volumes/backups/core/claims.ts';
import { localRepository } from '../../workloads/volumes/backups/local-restic.ts';

export type TargetSource = Pick<BackupRepository, 'location' | 'password' | 'credentials'> & {
  /** Default: the newest. */
  readonly id: string | undefined;
};

const listing = (snapshots: readonly Snapshot[]): string =>
  snapshots
    .map(({ id, host, timeMs }) => `${id} (cluster ${host}, ${new Date(timeMs).toISOString()})`)
    .join(', ');

function choose(snapshots: readonly Snapshot[], id: string | undefined): Snapshot {
  const complete = snapshots.filter(({ isIncomplete }) => !isIncomplete);
  const newest = [...new Map(complete.map((each) => [each.host, each])).values()];
  if (id !== undefined && snapshots.length > 0) {
    const found = snapshots.find((each) => each.id === id.slice(0, 8));
    if (found?.isIncomplete)
      throw new Error(
        `backup ${found.id} lacks files; the newest complete ones are ${listing(newest)}`,
      );
    if (found !== undefined) return found;
    throw new Error(`it has no such backup; the newest are ${listing(snapshots.slice(-5))}`);
  }
  const [only, other] = newest;
  if (only === undefined) throw new Error('no volume was ever backed up to it');
  if (other !== undefined)
    throw new Error(`it has backups of several clusters; choose one with --id: ${listing(newest)}`);
  const unknown = complete.find((each) => only.tags.includes(UNKNOWN_TAG + each.id));
  if (unknown === undefined) return only;
  throw new Error(
    `the cluster that saved ${listing([only])} had no record of saving ${listing([unknown])}, which may have newer contents. ` +
      'That happens when a manager returns to a snapshot. Choose one with "skein cluster restore --id"',
  );
}

/** Without the states that a cluster saved after it was replaced (BAK71). A snapshot's host is its cluster's ID. */
async function ofWriters(
  access: BackupRepository,
  snapshots: readonly Snapshot[],
  signal: AbortSignal,
) {
  const kept: Snapshot[] = [];
  for (const [clusterId, all] of Map.groupBy(snapshots, ({ host }) => host)) {
    const claims = parseClaims(await claimFilesOf(clusterId).list(access, signal));
    const own = all.filter((each) => isInHistory(claims, each));
    if (own.length === 0)
      throw new Error(
        `only a replaced cluster has saved its state; choose one with --id: ${listing(snapshots.slice(-5))}`,
      );
    kept.push(...own);
  }
  return kept;
}

/** Fills the directory with the snapshot's files. @throws Error with the cause */
export async function fetchClusterBackup(
  { id, ...target }: TargetSource,
  directory: string,
): Promise<void> {
  const access = BackupRepository.create({ ...target, path: CLUSTER_REPOSITORY });
  const { signal } = new AbortController();
  const repository = localRepository(access, signal);
  let unread = '';
  const onUnread = ({ message }: Error): void => void (unread = message);
  const snapshots = await repository.snapshots(onUnread).catch((error: unknown) => {
    throw hasFailure(error, 'no-repository') ? new Error('it is not a backup target') : error;
  });
  if (unread !== '' && snapshots.length === 0) throw new Error(unread);
  if (unread !== '' && id === undefined)
    throw new Error(`${unread}; choose another with --id: ${listing(snapshots.slice(-5))}`);
  const among = id === undefined ? await ofWriters(access, snapshots, signal) : snapshots;
  await repository.restore(choose(among, id).id, directory);
}
