/** Finds a volume's repositories, and reads them on the leader, so that the volume's node may be down. */
import { hostMs } from '../../../../shared/kit/env.ts';
import { whyOf } from '../../../../shared/kit/why.ts';
import { isInFuture, millisOf } from '../../../../shared/model/time.ts';
import { hasFailure } from '../../../../shared/restic/output.ts';
import { addressOf, type Snapshot } from '../../../../shared/restic/repository.ts';
import { sideBySide } from '../../../../shared/restic/side-by-side.ts';
import { failedPrecondition, invalidArgument } from '../../../../shared/rpc/refusals.ts';
import type {
  BackupRepository,
  BackupSelector,
  CheckBackupsRequest,
  CheckBackupsResponse,
  GetBackupKeysResponse,
  ListBackupsResponse,
  VolumeBackup,
} from '../../../../shared/wire/gen/backups.ts';
import { backupStateOf, backupStates, changeBackupState, mayLackFiles } from '../backup-state.ts';
import { settingsOf, volumeRecords, stackOfVolume } from '../stored.ts';
import { failedAgain } from './core/due.ts';
import { backupOf } from './tags.ts';
import { applicationOf } from './members.ts';
import { CLUSTER_TAG } from './core/claims.ts';
import { readSnapshots } from './history.ts';
import { unknownIn } from './unknown.ts';
import { isOwnSnapshot, isReadOnly } from './hold.ts';
import { readClaims } from './writer.ts';
import { listRepositories } from './listing.ts';
import { openRepository } from './local-restic.ts';
import { allTargets, clusterAccess, existingTarget, type Target, volumeAccess } from './stored.ts';
import type { Term } from './term.ts';
import { dataTimeOf, pointIdOf } from '../../../../shared/model/backups/restore-points.ts';

type Found = Pick<VolumeBackup, 'target' | 'recordId' | 'name'> & {
  readonly access: BackupRepository;
  /** Of a volume that this cluster has never had. It may have another passphrase, and be in use. */
  readonly isForeign: boolean;
  readonly isReadOnly: boolean;
};

type Unread = { readonly text: string; readonly isExpected: boolean };

const unreadText = (term: Term, target: string, error: unknown): string =>
  `cannot read backup target ${target} on manager ${term.hostname()}: ${whyOf(error)}`;

/** What the target has, and what the cluster has stored about it, in case that it cannot be listed. */
async function repositoriesIn(
  term: Term,
  stored: Target,
  { name, recordId }: BackupSelector,
  signal: AbortSignal,
): Promise<{ found: Found[]; unread: Unread[] }> {
  const { id: targetId, name: target } = stored.target;
  let failure: string | undefined;
  const listed = await term
    .open(clusterAccess(stored), signal)
    .then(() => readClaims(term, stored, signal))
    .then(() => listRepositories(stored, signal))
    .catch((error: unknown) => {
      signal.throwIfAborted();
      failure = unreadText(term, target, error);
      return [];
    });
  return term.store.view((view) => {
    const recorded = backupStates
      .all(view)
      .map(({ value }) => value)
      .filter(({ targetIds }) => failure !== undefined && targetIds.includes(targetId));
    const found = [...listed, ...recorded]
      .filter((each) => name === '' || each.name === name)
      // Not those of a namesake that the cluster has on another node.
      .filter(
        (each) =>
          name === '' || each.recordId === recordId || !volumeRecords.get(view, each.recordId),
      )
      .map((each) => ({
        target,
        recordId: each.recordId,
        name: each.name,
        access: volumeAccess(stored, each),
        isForeign: each.recordId !== recordId && backupStateOf(view, each.recordId) === undefined,
        isReadOnly: isReadOnly(view, stored),
      }));
    const to = settingsOf(view, volumeRecords.get(view, recordId)?.value ?? { name, source: name })
      ?.backup?.to;
    const isExpected = found.length === 0 && to?.toLowerCase() === target.toLowerCase();
    return { found, unread: failure === undefined ? [] : [{ text: failure, isExpected }] };
  });
}

/** The volume's own come last, and of those the one that was begun last. */
async function repositoriesOf(term: Term, selector: BackupSelector, signal: AbortSignal) {
  const { target, recordId } = selector;
  const { store } = term;
  const targets = store.view((view) =>
    target === '' ? allTargets(view) : [existingTarget(view, target)],
  );
  const each = await Promise.all(targets.map((one) => repositoriesIn(term, one, selector, signal)));
  const used = store.view((view) => backupStateOf(view, recordId)?.targetIds.toReversed() ?? []);
  const rank = (found: Found): number =>
    found.recordId === recordId
      ? 3 + used.indexOf(found.access.targetId)
      : Number(!found.isForeign);
  return {
    found: each.flatMap(({ found }) => found).toSorted((a, b) => rank(a) - rank(b)),
    unread: each.flatMap(({ unread }) => unread),
  };
}

/** The cluster's own repositories of the volume; if it has none, those of other clusters. */
async function requireRepositories(term: Term, selector: BackupSelector, signal: AbortSignal) {
  const { name } = selector;
  if (name === '') throw invalidArgument('cannot find backups: no volume is given');
  const { found, unread } = await repositoriesOf(term, selector, signal);
  const own = found.filter(({ isForeign }) => !isForeign);
  if (found.length > 0) return own.length > 0 ? own : found;
  throw failedPrecondition(
    unread[0]?.text ?? `volume ${name} has no backups; make one with "skein backup create ${name}"`,
  );
}

/** Whether a record belongs to the stack, if one is given. Undefined without the record, when only tags can say. */
function stackTest({ store }: Term, stack: string): (recordId: string) => boolean | undefined {
  if (stack === '') return () => true;
  return store.view((view) => {
    const all = volumeRecords.all(view).map(({ id, value: record }) => ({ id, record }));
    const own = all.filter(({ record }) => stackOfVolume(view, record) === stack);
    const ids = new Set(
      [...own, ...(own[0] ? applicationOf(view, own[0]) : [])].map(({ id }) => id),
    );
    const answers = new Map(all.map(({ id }) => [id, ids.has(id)]));
    return (recordId: string) => answers.get(recordId);
  });
}

/** The IDs of the records that the stack's restore points name as their parts. */
const partsOf = (stack: string, backups: readonly VolumeBackup[]): ReadonlySet<string> =>
  new Set(
    backups.flatMap(({ point }) =>
      point?.stack === stack ? point.parts.map(({ recordId }) => recordId) : [],
    ),
  );

/** BAK71. The snapshots of version 0.4 do not name their cluster. */
function isOfOtherCluster(
  { store, clusterId }: Term,
  found: Found,
  snapshot: Snapshot,
  unknown: ReadonlyMap<string, unknown>,
): boolean {
  return store.view((view) => {
    // A volume that was restored from it counts as having it (BAK56).
    if (backupStates.find(view, found.name).some(({ value }) => value.lastId === snapshot.id))
      return false;
    if (unknown.has(snapshot.id)) return true;
    const tag = snapshot.tags.find((each) => each.startsWith(CLUSTER_TAG));
    const isUnrelated = tag === undefined ? found.isForeign : tag !== CLUSTER_TAG + clusterId;
    return isUnrelated || !isOwnSnapshot(view, existingTarget(view, found.target), snapshot);
  });
}

async function readRepository(term: Term, found: Found, signal: AbortSignal) {
  const { access, isForeign, target, name, recordId } = found;
  const backups: VolumeBackup[] = [];
  const unread: Unread[] = [];
  try {
    const repository = await term.open(access, signal);
    const snapshots = await readSnapshots(
      term,
      { target, name, recordId },
      repository,
      ({ message }) => {
        unread.push({ text: `volume ${name} in target ${target}: ${message}`, isExpected: false });
      },
    );
    const unknown = term.store.view((view) => unknownIn(view, found));
    for (const snapshot of snapshots) {
      const isUnknown = unknown.get(snapshot.id)?.isDecided === false;
      const isIncomplete = term.store.view((view) => mayLackFiles(view, recordId, snapshot));
      backups.push({
        ...backupOf(snapshot, { target, name, recordId, isIncomplete }),
        isOfOtherCluster: isUnknown || isOfOtherCluster(term, found, snapshot, unknown),
        isUnknown,
      });
    }
  } catch (error) {
    signal.throwIfAborted();
    const subject = hasFailure(error, 'wrong-password') ? `${target} (${access.path})` : target;
    // The first backup to it may have failed.
    if (!hasFailure(error, 'no-repository'))
      unread.push({ text: unreadText(term, subject, error), isExpected: !isForeign });
  }
  return { backups, unread };
}

export async function listBackups(
  term: Term,
  selector: BackupSelector,
  signal: AbortSignal,
): Promise<ListBackupsResponse> {
  const running = new Set<string>();
  const { found, unread } = await repositoriesOf(term, selector, signal);
  const { stack } = selector;
  const isOfStack = stackTest(term, stack);
  const read = async (repositories: readonly Found[]): Promise<VolumeBackup[]> => {
    const all = await sideBySide(repositories, async (each) => {
      const contents = await readRepository(term, each, signal);
      for (const backup of contents.backups)
        if (term.queue.isBusy(backup.pauseId)) running.add(pointIdOf(backup));
      return contents;
    });
    unread.push(...all.flatMap((each) => each.unread));
    return all.flatMap((each) => each.backups);
  };
  const own = found.filter(
    (each) =>
      isOfStack(each.recordId) ?? !term.store.view((view) => term.stacks.lacks(view, each, stack)),
  );
  const ofOwn = await read(own);
  // A point keeps its parts when a volume leaves the stack, as an external one does when the stack is removed (BAK83).
  const named = partsOf(stack, ofOwn);
  const former = found.filter((each) => !own.includes(each) && named.has(each.recordId));
  const listed = [...ofOwn, ...(await read(former))];
  const backups = listed
    .filter(({ recordId, point }) => isOfStack(recordId) === true || point?.stack === stack)
    // The leader's clock never goes back, unlike that of the node that made the snapshot.
    .toSorted((a, b) => millisOf(dataTimeOf(a)) - millisOf(dataTimeOf(b)));
  // A target that the volume does not use must not stop the restore of a backup that was found.
  const errors = new Set(
    unread.filter(({ isExpected }) => isExpected || backups.length === 0).map(({ text }) => text),
  );
  const warnings = unread.map(({ text }) => text).filter((text) => !errors.has(text));
  for (const backup of backups.filter(({ isIncomplete }) => isIncomplete)) {
    const { id, name } = backup;
    const state = running.has(pointIdOf(backup)) ? 'has not finished' : 'failed or was interrupted';
    warnings.push(
      `backup ${id} of volume ${name} ${state}, and may lack files; restores prefer any other`,
    );
  }
  if (backups.some((each) => isInFuture(millisOf(dataTimeOf(each)), hostMs(term.env))))
    warnings.push('some backups are dated in the future, because a clock is or was wrong');
  return { backups, errors: [...errors], warnings, runningPointIds: [...running] };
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
  for (const found of await requireRepositories(term, of, signal)) {
    const { access, recordId } = found;
    // A lock would make the backups of the cluster that writes to the repository fail.
    const locks = !found.isReadOnly && !found.isForeign;
    const checking = term.queue.run([recordId], async () =>
      (await openRepository(access, signal)).check(readAll ? 'all' : 'sample', { locks }),
    );
    const error = await checking.then(() => '', whyOf);
    signal.throwIfAborted();
    results.push({ repository: addressOf(access), error });
    if (error === '' ? readAll : error.includes('repository contains errors'))
      await recordCheck(term, found, error);
  }
  return { results };
}

export async function backupKeys(
  term: Term,
  selector: BackupSelector,
  signal: AbortSignal,
): Promise<GetBackupKeysResponse> {
  const keys = (await requireRepositories(term, selector, signal)).map(({ access }) => ({
    repository: addressOf(access),
    password: access.password,
  }));
  return { keys };
}
