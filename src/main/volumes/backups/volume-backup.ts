/** Has a volume's node back it up or maintain its repository, and stores the outcome. */
import { whyOf } from '../../../shared/kit/why.ts';
import { DEFAULT_RETENTION, EMPTY_BACKUP, SKIPPED_HOOKS } from '../../../shared/model/backups.ts';
import { durationMs, millisOf, timestampOf } from '../../../shared/model/time.ts';
import { whyNotBackedUp } from '../../../shared/model/volume-place.ts';
import { printable } from '../../../shared/restic/output.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import {
  type CreatedBackup,
  type NodeBackupRequest,
  type NodeBackupResponse,
  NodeBackupResponseResult,
  type NodeBackupVolume,
  type VolumeBackupState,
} from '../../../shared/wire/gen/backups.ts';
import {
  type VolumeBackupSettings,
  type VolumeRecord,
  VolumeRecordState,
} from '../../../shared/wire/gen/volume_records.ts';
import type { Transaction } from '../../store/transaction.ts';
import type { View } from '../../store/view.ts';
import { hookServiceOf } from '../backup-hooks.ts';
import { awaitsAfterRestore, backupStateOf, changeBackupState } from '../backup-state.ts';
import { settingsOf, volumeRecords } from '../stored.ts';
import { failedAgain, nextDue } from './core/due.ts';
import { areBackedUpTogether } from './core/groups.ts';
import { writableTarget } from './hold.ts';
import { siblingsOf } from './siblings.ts';
import { volumeAccess } from './stored.ts';
import { homeClient, type Term } from './term.ts';
import { isInFailedPool } from '../failed-pool.ts';

/** A volume with the settings of one backup. */
export type Member = {
  readonly id: string;
  readonly record: VolumeRecord;
  readonly backup: VolumeBackupSettings;
};
export type Group = readonly [Member, ...Member[]];

const UNCONFIRMED_MAX = 100;

export type GroupOutcome = { created: CreatedBackup[]; errors: string[]; warnings: string[] };

type Change = (state: VolumeBackupState) => Partial<VolumeBackupState>;

export const changeState = (tx: Transaction, { id, record }: Member, change: Change): void =>
  changeBackupState(tx, { id, value: record }, change);

/** A backup to another target than the volume's own says nothing about the health of its regular backups. */
export const isRegular = (view: View, { record, backup }: Member): boolean =>
  [backup.to, undefined].includes(settingsOf(view, record)?.backup?.to);

export const unfinishedRestoreText = (name: string): string =>
  'its after_restore command has not succeeded since the last restore; ' +
  `run it with "skein backup after-restore ${name}", or add --skip to do without it`;

/**
 * The service in whose container the volume's hooks run; empty for any.
 * @throws Error if that is unclear, or if the volume's node could run them elsewhere
 */
export async function requireHookService(
  term: Term,
  { id, record, backup }: Member,
  { signal, allowsAmbiguity = false }: { signal: AbortSignal; allowsAmbiguity?: boolean },
): Promise<string> {
  const { service, problem, isAmbiguous, isOneOfSeveral } = term.store.view((view) =>
    hookServiceOf(view, { id, value: record }, backup),
  );
  if (problem !== undefined && !(isAmbiguous && allowsAmbiguity)) throw new Error(problem);
  if (isOneOfSeveral !== true) return service;
  const asking = homeClient(term, record).CheckHookService({}, { signal });
  if ((await unless(Code.UNIMPLEMENTED, asking)) !== undefined) return service;
  throw new Error(
    `the node runs an older version of Skein, which cannot run hooks in service ${service} only; upgrade it`,
  );
}

/** An upgrade must not end backups that were being made. Their ambiguous hooks are only a problem. */
const predatesRefusal = (state: VolumeBackupState | undefined): boolean =>
  state?.lastAt !== undefined && !state.refusesAmbiguousHooks;

/** The record as it is now: the backup may have waited in the queue. */
function readyRecord(view: View, { id }: Member): VolumeRecord {
  const record = volumeRecords.get(view, id)?.value;
  if (record === undefined) throw new Error('the volume was removed');
  if (record.operation !== undefined) throw new Error('the volume is being moved or restored');
  const doubt = whyNotBackedUp(record, millisOf(backupStateOf(view, id)?.lastAt));
  if (doubt !== undefined) throw new Error(doubt);
  if (awaitsAfterRestore(view, { id, value: record }))
    throw new Error(unfinishedRestoreText(record.name));
  if (record.state === VolumeRecordState.NEW) throw new Error('no task has used the volume yet');
  if (record.state === VolumeRecordState.MISSING)
    throw new Error(
      `the volume's data is ${isInFailedPool(view, record) ? 'in an unusable pool' : 'missing'}`,
    );
  return record;
}

/** BAK24 */
function retentionOf(
  view: View,
  member: Member,
  group: Group,
): Pick<NodeBackupVolume, 'keep' | 'siblingIds'> {
  const siblings = siblingsOf(view, { id: member.id, value: member.record });
  const { keep = DEFAULT_RETENTION, schedule } = member.backup;
  const isLeftOut = (other: Member): boolean =>
    !group.some(({ id }) => id === other.id) && areBackedUpTogether([member, other]);
  // The node would keep the last capture with that volume, which is of no use.
  const wasBad = ({ id }: Member): boolean => {
    const state = backupStateOf(view, id);
    return state?.wasEmpty === true || state?.failure !== undefined;
  };
  // An older node counts empty backups in the retention.
  const keepsAll =
    backupStateOf(view, member.id)?.wasEmpty === true ||
    siblings.some((other) => isLeftOut(other) && (schedule !== '' || wasBad(other)));
  return {
    keep: keepsAll ? { ...keep, last: 999_999 } : keep,
    siblingIds: siblings.map(({ id }) => id),
  };
}

async function askNode(
  term: Term,
  group: Group,
  attempt: Pick<NodeBackupRequest, 'isScheduled' | 'pauseId'>,
  signal: AbortSignal,
): Promise<NodeBackupResponse> {
  const [first] = group;
  const { before, after, noPause } = first.backup;
  const allowsAmbiguity = term.store.view((view) => predatesRefusal(backupStateOf(view, first.id)));
  const hookService = await (before.length + after.length === 0
    ? ''
    : requireHookService(term, first, { signal, allowsAmbiguity }));
  const { client, request } = await term.store.update((tx) => {
    const target = writableTarget(tx, first.backup.to);
    const targetId = target.target.id;
    const home = readyRecord(tx, first);
    const volumes = group.map((member) => {
      const { name, epoch } = readyRecord(tx, member);
      const { exclude } = member.backup;
      const volume = { recordId: member.id, name };
      const repository = volumeAccess(target, volume);
      return { ...volume, epoch, repository, exclude, ...retentionOf(tx, member, group) };
    });
    const node = homeClient(term, home);
    // Before the backup, so that it is found, but not trusted, if this leader never learns of its end (BAK25).
    for (const member of group) {
      changeState(tx, member, ({ targetIds, unconfirmedPauseIds }) => ({
        targetIds: targetIds.includes(targetId) ? targetIds : [targetId, ...targetIds],
        unconfirmedPauseIds: [...unconfirmedPauseIds, attempt.pauseId].slice(-UNCONFIRMED_MAX),
      }));
    }
    const [maxPause] = group
      .flatMap(({ record }) => settingsOf(tx, record)?.maxPause ?? [])
      .toSorted((a, b) => durationMs(a) - durationMs(b));
    const hostname = home.home?.hostname ?? '';
    return { client: node, request: { volumes, before, after, noPause, maxPause, hostname } };
  });
  return client.Backup({ ...request, ...attempt, hookService }, { signal });
}

const retentionText = (name: string, cause: string): string =>
  `cannot remove old backups of volume ${name}: ${printable(cause)}`;

function succeeded(
  name: string,
  { id, bytes, forgetError }: NodeBackupResponseResult,
  { startedMs, nowMs }: { readonly startedMs: number; readonly nowMs: number },
): Change {
  const text = retentionText(name, forgetError);
  return ({ schedule, maintainedAt, retentionFailure }) => ({
    ...nextDue(schedule, nowMs),
    lastId: id,
    lastAt: timestampOf(startedMs),
    lastBytes: bytes,
    wasEmpty: bytes === 0,
    failure: undefined,
    maintainedAt: maintainedAt ?? timestampOf(nowMs),
    retentionFailure: forgetError === '' ? undefined : failedAgain(retentionFailure, text, nowMs),
  });
}

/** Call it in the queue of the volumes. @throws only if it is cancelled, or the term ends */
export async function backUpGroup(
  term: Term,
  group: Group,
  signal: AbortSignal,
  { isScheduled = false } = {},
): Promise<GroupOutcome> {
  const startedMs = term.env.nowMs();
  const pauseId = term.env.newId();
  const response = await askNode(term, group, { isScheduled, pauseId }, signal).catch(
    (error: unknown) => {
      signal.throwIfAborted();
      const results = group.map(() => NodeBackupResponseResult.create({ error: whyOf(error) }));
      return { results, skippedHooks: false };
    },
  );
  const nowMs = term.env.nowMs();
  const outcome: GroupOutcome = { created: [], errors: [], warnings: [] };
  await term.store.update((tx) => {
    for (const [index, member] of group.entries()) {
      const { name, home } = member.record;
      const node = home?.hostname ?? '';
      const result = response.results[index] ?? NodeBackupResponseResult.create();
      const { id, bytes, addedBytes } = result;
      const record = (change: Change): void =>
        void (isRegular(tx, member) && changeState(tx, member, change));
      if (!/^[\da-f]{8}$/.test(id)) {
        const cause = printable(result.error || 'the node reported no backup');
        const text = `cannot back up volume ${name}${node && ` on node ${node}`}: ${cause}`;
        outcome.errors.push(text);
        record(({ failure }) => ({ failure: failedAgain(failure, text, nowMs) }));
        continue;
      }
      changeState(tx, member, ({ unconfirmedPauseIds }) => ({
        unconfirmedPauseIds: unconfirmedPauseIds.filter((each) => each !== pauseId),
      }));
      const { before, after } = member.backup;
      const skippedHooks = response.skippedHooks && before.length + after.length > 0;
      const { problem } = hookServiceOf(tx, { id: member.id, value: member.record }, member.backup);
      record((state) => ({
        ...succeeded(name, result, { startedMs, nowMs })(state),
        skippedHooks,
        refusesAmbiguousHooks: !predatesRefusal(state) || problem === undefined,
      }));
      if (bytes === 0) outcome.warnings.push(`backup ${id} of volume ${name} ${EMPTY_BACKUP}`);
      if (skippedHooks) outcome.warnings.push(`backup ${id} of volume ${name} ${SKIPPED_HOOKS}`);
      if (result.forgetError !== '') outcome.warnings.push(retentionText(name, result.forgetError));
      const of = {
        recordId: member.id,
        name,
        target: member.backup.to,
        node,
        pauseId: '',
        isIncomplete: false,
        point: undefined,
      };
      const backup = { ...of, id, createdAt: timestampOf(startedMs), isEmpty: bytes === 0 };
      outcome.created.push({ backup, bytes, addedBytes });
    }
  });
  for (const { backup, addedBytes } of outcome.created) {
    term.log.info({ volume: backup.name, backup: backup.id, addedBytes }, 'backed up a volume');
  }
  for (const error of outcome.errors) term.log.warn({ error }, 'a backup has failed');
  return outcome;
}

/** Call it in the queue of the volume. */
export async function maintain(term: Term, member: Member, signal: AbortSignal): Promise<void> {
  const { id: recordId, record, backup } = member;
  let cause: string | undefined;
  try {
    const target = term.store.view((view) => writableTarget(view, backup.to));
    const access = volumeAccess(target, { recordId, name: record.name });
    // Another sample would probably miss the damage that the last check has found.
    const readAll = term.store.view(
      (view) => backupStateOf(view, recordId)?.maintenanceFailure !== undefined,
    );
    await homeClient(term, record).Maintain({ repository: access, readAll }, { signal });
  } catch (error) {
    signal.throwIfAborted();
    cause = `cannot check and prune the backups of volume ${record.name}: ${printable(whyOf(error))}`;
  }
  const nowMs = term.env.nowMs();
  await term.store.update((tx) =>
    changeState(tx, member, ({ maintenanceFailure }) =>
      cause === undefined
        ? { maintainedAt: timestampOf(nowMs), maintenanceFailure: undefined }
        : { maintenanceFailure: failedAgain(maintenanceFailure, cause, nowMs) },
    ),
  );
}
