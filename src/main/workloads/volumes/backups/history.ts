/** Reads the backups that one volume has in one target, without those of other clusters and unknown ones. */
import { hasFailure, type ResticError } from '../../../../shared/restic/output.ts';
import type { Repository, Snapshot } from '../../../../shared/restic/repository.ts';
import type { BackupRepository } from '../../../../shared/wire/gen/backups.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { mayLackFiles } from '../backup-state.ts';
import { isOwnSnapshot } from './hold.ts';
import { backupOf } from './tags.ts';
import { existingTarget, volumeAccess } from './stored.ts';
import type { Term } from './term.ts';
import { compareWithStarts, type Place, unknownIn } from './unknown.ts';

type Reader<R> = {
  readonly store: Pick<Store, 'view'>;
  readonly open: (access: BackupRepository, signal: AbortSignal) => Promise<R>;
};

/** Lists a volume's repository, and updates what the cluster knows about it. */
export async function readSnapshots(
  term: Pick<Term, 'store' | 'clusterId' | 'queue' | 'stacks'>,
  place: Place,
  repository: Pick<Repository, 'snapshots'>,
  onUnread?: (error: ResticError) => void,
): Promise<Snapshot[]> {
  const unread: ResticError[] = [];
  const isBusy = term.queue.isBusy(place.recordId);
  const snapshots = await repository.snapshots(onUnread && ((error) => void unread.push(error)));
  for (const error of unread) onUnread?.(error);
  await compareWithStarts(term, place, snapshots);
  if (unread.length === 0) await term.stacks.noteContents(term, place, snapshots, isBusy);
  return snapshots;
}

/** @param list the default changes nothing, and so leaves out only the unknown backups that were found earlier */
export async function readHistory<R extends Pick<Repository, 'snapshots'>>(
  { store, open }: Reader<R>,
  of: Place,
  signal: AbortSignal,
  list = (repository: R): Promise<Snapshot[]> => repository.snapshots(),
) {
  const target = store.view((view) => existingTarget(view, of.target));
  const repository = await open(volumeAccess(target, of), signal);
  const all = await list(repository).catch((error: unknown) => {
    if (hasFailure(error, 'no-repository')) return [];
    throw error;
  });
  const unknown = store.view((view) => unknownIn(view, of));
  const snapshots = all.filter(({ id }) => !unknown.has(id));
  const own = store.view((view) => snapshots.filter((each) => isOwnSnapshot(view, target, each)));
  const backups = store.view((view) =>
    own.map((each) =>
      backupOf(each, { ...of, isIncomplete: mayLackFiles(view, of.recordId, each) }),
    ),
  );
  return { of, repository, backups };
}
