/** Finds a volume's repositories, and reads them on the leader, so that the volume's node may be down. */
import { whyOf } from '../../../shared/kit/why.ts';
import { EMPTY_VOLUME_HOST, NODE_TAG, PAUSE_TAG } from '../../../shared/model/backups.ts';
import { millisOf, timestampOf } from '../../../shared/model/time.ts';
import { hasFailure, printable } from '../../../shared/restic/output.ts';
import { addressOf } from '../../../shared/restic/repository.ts';
import { failedPrecondition } from '../../../shared/rpc/refusals.ts';
import type {
  BackupRepository,
  BackupSelector,
  CheckBackupsRequest,
  CheckBackupsResponse,
  GetBackupKeysResponse,
  ListBackupsResponse,
  VolumeBackup,
} from '../../../shared/wire/gen/backups.ts';
import type { View } from '../../store/view.ts';
import { backupStates, changeBackupState } from '../../volumes/backup-state.ts';
import { settingsOf, volumeRecords } from '../../volumes/records.ts';
import { failedAgain } from '../core/due.ts';
import { openRepository } from '../local-restic.ts';
import { allTargets, existingTarget, volumeAccess } from '../targets.ts';
import type { Term } from './term.ts';

type Found = Pick<VolumeBackup, 'target' | 'recordId' | 'name'> & {
  readonly access: BackupRepository;
};

/** The one that was begun last comes last. */
function repositoriesOf(view: View, { name, recordId, target }: BackupSelector): Found[] {
  const targets = target === '' ? allTargets(view) : [existingTarget(view, target)];
  return backupStates
    .find(view, name)
    .map(({ value }) => value)
    .filter((state) => state.recordId === recordId || !volumeRecords.get(view, state.recordId))
    .toSorted((a, b) => Number(a.recordId === recordId) - Number(b.recordId === recordId))
    .flatMap((state) =>
      state.targetIds
        .toReversed()
        .flatMap((id) => targets.filter((each) => each.target.id === id))
        .map((each) => ({
          target: each.target.name,
          recordId: state.recordId,
          name,
          access: volumeAccess(each, state),
        })),
    );
}

const noBackups = (name: string): Error =>
  failedPrecondition(`volume ${name} has no backups; make one with "skein backup create ${name}"`);

export async function listBackups(
  term: Term,
  selector: BackupSelector,
  signal: AbortSignal,
): Promise<ListBackupsResponse> {
  const backups: VolumeBackup[] = [];
  const errors: string[] = [];
  for (const { access, ...of } of term.store.view((view) => repositoriesOf(view, selector))) {
    try {
      for (const { id, timeMs, tags, host } of await (
        await openRepository(access, signal)
      ).snapshots()) {
        const node = tags.find((tag) => tag.startsWith(NODE_TAG))?.slice(NODE_TAG.length) ?? '';
        backups.push({
          ...of,
          id,
          createdAt: timestampOf(timeMs),
          node: printable(node),
          pauseId: tags.find((tag) => tag.startsWith(PAUSE_TAG))?.slice(PAUSE_TAG.length) ?? '',
          isEmpty: host === EMPTY_VOLUME_HOST,
        });
      }
    } catch (error) {
      signal.throwIfAborted();
      // A target is recorded before the first backup to it, which may have failed.
      if (hasFailure(error, 'no-repository')) continue;
      errors.push(
        `cannot read backup target ${of.target} on manager ${term.hostname()}: ${whyOf(error)}`,
      );
    }
  }
  backups.sort((a, b) => millisOf(a.createdAt) - millisOf(b.createdAt));
  return { backups, errors, warnings: [] };
}

/** Damage to the repository that a volume's regular backups go to is a problem until all its data is verified. */
function recordCheck(
  { store, env }: Term,
  { recordId, name, target }: Found,
  error: string,
): Promise<void> {
  return store.update((tx) => {
    const volume = volumeRecords.get(tx, recordId);
    const to = volume && settingsOf(tx, volume.value)?.backup?.to;
    if (volume === undefined || to?.toLowerCase() !== target.toLowerCase()) return;
    const text = `the backups of volume ${name} are damaged: ${error}`;
    changeBackupState(tx, volume, ({ maintenanceFailure: before }) => ({
      maintenanceFailure: error === '' ? undefined : failedAgain(before, text, env.nowMs()),
    }));
  });
}

export async function checkBackups(
  term: Term,
  { of, readAll }: CheckBackupsRequest,
  signal: AbortSignal,
): Promise<CheckBackupsResponse> {
  const results = [];
  for (const found of term.store.view((view) => repositoriesOf(view, of))) {
    const { access, recordId } = found;
    const checking = term.queue.run([recordId], async () =>
      (await openRepository(access, signal)).check(readAll ? 'all' : 'sample'),
    );
    const error = await checking.then(() => '', whyOf);
    signal.throwIfAborted();
    results.push({ repository: addressOf(access), error });
    if (error === '' ? readAll : error.includes('repository contains errors'))
      await recordCheck(term, found, error);
  }
  if (results.length === 0) throw noBackups(of.name);
  return { results };
}

export function backupKeys(view: View, selector: BackupSelector): GetBackupKeysResponse {
  const keys = repositoriesOf(view, selector).map(({ access }) => ({
    repository: addressOf(access),
    password: access.password,
  }));
  if (keys.length === 0) throw noBackups(selector.name);
  return { keys };
}
