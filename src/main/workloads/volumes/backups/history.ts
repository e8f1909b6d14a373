/** Reads the backups that one volume has in one target, without those of other clusters. */
import { hasFailure } from '../../../../shared/restic/output.ts';
import type { Repository } from '../../../../shared/restic/repository.ts';
import type { BackupRepository, VolumeBackup } from '../../../../shared/wire/gen/backups.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { mayLackFiles } from '../backup-state.ts';
import { claimsOf, isOwnSnapshot } from './hold.ts';
import { backupOf } from './tags.ts';
import { existingTarget, volumeAccess } from './stored.ts';

type Reader<R> = {
  readonly store: Pick<Store, 'view'>;
  readonly open: (access: BackupRepository, signal: AbortSignal) => Promise<R>;
};

export async function readHistory<R extends Pick<Repository, 'snapshots'>>(
  { store, open }: Reader<R>,
  of: Pick<VolumeBackup, 'target' | 'recordId' | 'name'>,
  signal: AbortSignal,
) {
  const target = store.view((view) => existingTarget(view, of.target));
  const repository = await open(volumeAccess(target, of), signal);
  const snapshots = await repository.snapshots().catch((error: unknown) => {
    if (hasFailure(error, 'no-repository')) return [];
    throw error;
  });
  const { own = [], others = [] } = store.view((view) =>
    Object.groupBy(snapshots, (each) => (isOwnSnapshot(view, target, each) ? 'own' : 'others')),
  );
  const backups = store.view((view) =>
    own.map((each) =>
      backupOf(each, { ...of, isIncomplete: mayLackFiles(view, of.recordId, each) }),
    ),
  );
  const claimedMs = store.view((view) => claimsOf(view, target).at(-1)?.timeMs ?? 0);
  // Only since the backup before the newest, so that the problem ends when the other cluster stops.
  const sinceMs = Math.max(claimedMs, own.at(-2)?.timeMs ?? 0);
  const hasSecondWriter = others.some(({ timeMs }) => timeMs > sinceMs);
  return { of, repository, backups, hasSecondWriter };
}
