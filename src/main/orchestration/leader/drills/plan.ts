/** Chooses the service, the backups and the node of a drill (DRL1, DRL3). */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { hasHooks } from '../../../../shared/model/backups/backup-hooks.ts';
import { isS3 } from '../../../../shared/model/backups/backups.ts';
import { constraintTest } from '../../../../shared/model/placement/constraints.ts';
import { claimantOfSlot } from '../../../../shared/model/data/data.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';
import { reportedVersion, restoresHoles } from '../../../../shared/model/nodes/programs.ts';
import { restorePoints } from '../../../../shared/model/backups/restore-points.ts';
import type { Repository, Snapshot } from '../../../../shared/restic/repository.ts';
import type { VolumeBackup } from '../../../../shared/wire/gen/backups.ts';
import { failedPrecondition, found } from '../../../../shared/rpc/refusals.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../../shared/wire/gen/types.ts';
import type {
  VolumeBackupSettings,
  VolumeDrillSettings,
  VolumeSnapshot,
} from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { readHistory } from '../../../workloads/volumes/backups/history.ts';
import { hookServiceOf } from '../../../workloads/volumes/backup-hooks.ts';
import { backupStateOf } from '../../../workloads/volumes/backup-state.ts';
import { areBackedUpTogether } from '../../../workloads/volumes/backups/core/groups.ts';
import { existingTarget } from '../../../workloads/volumes/backups/stored.ts';
import { bindingsOf } from '../../../workloads/volumes/bindings.ts';
import { isSameMachine } from '../../../workloads/volumes/machines.ts';
import { serviceMounts } from '../../../workloads/volumes/mounts.ts';
import type { Volume } from '../../../workloads/volumes/moves/groups.ts';
import { mountersOf } from '../../../workloads/volumes/operations.ts';
import { settingsOf, volumeRecords } from '../../../workloads/volumes/stored.ts';
import { CAN_RUN } from '../runs/spec.ts';
import { type End, findTarget, type Refusal } from '../volume-moves/targets.ts';
import type { DrillTerm } from './context.ts';
import { keptBindsOf } from './spec.ts';

export type Member = Volume & { readonly backup: VolumeBackupSettings };
/** The volume whose drill it is. */
export type Subject = Member & { readonly drill: VolumeDrillSettings };

/** The node that a user has asked for cannot run the drill, which says nothing about the backup. */
export class UnfitNodeError extends Error {}

export function subjectOf(view: View, id: string): Subject {
  const volume = found(volumeRecords.get(view, id), 'volume', id);
  const { name } = volume.value;
  const backup = settingsOf(view, volume.value)?.backup;
  if (backup?.drill !== undefined) return { ...volume, backup, drill: backup.drill };
  const target = backup === undefined ? ['--backup-to', 'TARGET'] : [];
  const fix = skeinCommand('volume', 'update', ...target, '--backup-drill-check', 'COMMAND', name);
  throw failedPrecondition(
    `cannot drill volume ${name}: it has no check, which is a command that fails unless the data is there. ` +
      `Set "x-skein: { backup: { drill: { check: COMMAND } } }", or run: ${fix}`,
  );
}

/** A drill runs in a service of the volume, and a pruned or removed one leaves none. */
export function isMounted(view: View, id: string): boolean {
  const volume = volumeRecords.get(view, id);
  const namesakes = serviceMounts(view).get(volume?.value.name ?? '') ?? [];
  return volume !== undefined && mountersOf(view, volume, namesakes).length > 0;
}

export type DrilledTask = {
  readonly service: Service;
  readonly slot: number;
  /** The task's volumes that have backup settings, the subject first. */
  readonly members: readonly Member[];
  /** The `after_restore` commands that run in this service. */
  readonly hooks: readonly (readonly string[])[];
};

export function taskOf(view: View, subject: Subject): DrilledTask {
  const { service: chosen, problem, candidates } = hookServiceOf(view, subject, subject.backup);
  // A check only reads the restored files, which any of the writers can do.
  const name = (hasHooks(subject.backup) ? undefined : candidates?.[0]) ?? chosen;
  const service = view.services.byName(name);
  if (service === undefined) throw new Error(problem ?? 'no service mounts the volume');
  const slot = subject.value.users.find((user) => user.service === name)?.slot ?? 1;
  const others = bindingsOf(view, claimantOfSlot(service, slot)).flatMap(({ record }) => {
    const backup = record && settingsOf(view, record.value)?.backup;
    return record && backup && record.id !== subject.id ? { ...record, backup } : [];
  });
  const members = [subject, ...others];
  const hooks = members
    .filter(
      (each) =>
        each.backup.afterRestore.length > 0 &&
        hookServiceOf(view, each, each.backup).service === name,
    )
    .map(({ backup }) => backup.afterRestore);
  return { service, slot, members, hooks };
}

const isEmpty = (backup: VolumeBackup): boolean => backup.isEmpty;
const pauseOf = ({ pauseId }: VolumeBackup): string | undefined => pauseId || undefined;

/** An unreadable backup fails a drill only if it may be the newest (BAK23). */
async function snapshotsUpTo(
  repository: Pick<Repository, 'snapshots'>,
  lastId: string | undefined,
): Promise<Snapshot[]> {
  const errors: Error[] = [];
  const snapshots = await repository.snapshots((error) => void errors.push(error));
  if (errors[0] !== undefined && snapshots.every(({ id }) => id !== lastId)) throw errors[0];
  return snapshots;
}

/** The histories of the members, and then of their points' other volumes. `all` has only the backups of complete points. */
async function completeHistories(term: DrillTerm, members: readonly Member[], signal: AbortSignal) {
  const histories = [];
  // It grows by the other parts of the points. One that is no longer backed up is not required.
  const ids = new Set(members.map(({ id }) => id));
  for (const recordId of ids) {
    const record = term.store.view((view) => volumeRecords.get(view, recordId)?.value);
    const target = record && term.store.view((view) => settingsOf(view, record)?.backup?.to);
    if (record === undefined || target === undefined) continue;
    const lastId = term.store.view((view) => backupStateOf(view, recordId)?.lastId);
    const history = await readHistory(
      term,
      { recordId, name: record.name, target },
      signal,
      (each) => snapshotsUpTo(each, lastId),
    );
    histories.push(history);
    for (const part of history.backups.flatMap(({ point }) => point?.parts ?? []))
      ids.add(part.recordId);
  }
  const read = new Set(histories.map(({ of }) => of.recordId));
  const complete = new Set(
    restorePoints(histories.flatMap(({ backups }) => backups))
      .filter(({ missing }) => missing.every(({ recordId }) => !read.has(recordId)))
      .flatMap(({ backups }) => backups),
  );
  return histories.map((each) => ({
    ...each,
    all: each.backups.filter((backup) => complete.has(backup)),
  }));
}

/** @param newest the last backup of each member. Those of older versions have no pause. */
function requireOnePause(members: readonly Member[], newest: readonly VolumeBackup[]): void {
  const pauses = new Set(newest.map(pauseOf));
  if (pauses.size === 1 || pauses.has(undefined)) return;
  if (!areBackedUpTogether(members.map(({ value, backup }) => ({ record: value, backup })))) return;
  const names = members.map(({ value }) => value.name);
  throw new Error(
    `the newest backups of volumes ${names.join(', ')} are from different times; run: ${skeinCommand('backup', 'create', ...names)}`,
  );
}

/** The subject's comes first. Another volume that has only empty backups has none, and starts empty. */
export async function chooseSnapshots(
  term: DrillTerm,
  members: readonly Member[],
  signal: AbortSignal,
): Promise<readonly VolumeSnapshot[]> {
  const histories = [];
  const read = await completeHistories(term, members, signal);
  const own = read.filter(({ of }) => members.some(({ id }) => id === of.recordId));
  for (const [index, { of, repository, backups, all }] of own.entries()) {
    const { name, target } = of;
    const whole = backups.at(-1)?.point?.stack || name;
    const last = all.at(-1);
    if (last === undefined)
      throw new Error(
        `target ${target} has no ${backups.length > 0 ? 'complete restore point with a ' : ''}backup of volume ${name}; make one with "${skeinCommand('backup', 'create', whole)}"`,
      );
    if (index === 0 && isEmpty(last))
      throw new Error(`the newest backup, ${last.id}, has no files, or only empty ones`);
    const newest = all.findLast((each) => !isEmpty(each));
    const byPause = new Map(
      all.filter((each) => !isEmpty(each)).map((each) => [pauseOf(each), each]),
    );
    if (newest !== undefined) histories.push({ repository, last, newest, byPause, of });
  }
  // As in a restore, a common pause counts only if it is the newest of some volume.
  const indexes = histories.map(({ byPause }) => byPause);
  const pause = histories
    .flatMap(({ newest }) => pauseOf(newest) ?? [])
    .find((tag) => indexes.every((index) => index.has(tag)));
  if (pause === undefined)
    requireOnePause(
      members,
      histories.map(({ last }) => last),
    );
  const snapshots: VolumeSnapshot[] = [];
  for (const { repository, last, newest, byPause, of } of histories) {
    // Its older data does not belong with the others' newest.
    if (pause === undefined && isEmpty(last)) continue;
    const { id } = byPause.get(pause ?? '') ?? newest;
    snapshots.push({ ...of, id, ...(await repository.sizes(id)) });
  }
  return withOtherParts(snapshots, read);
}

/** Adds the rest of the subject's restore point, which is useless if any part is damaged. */
async function withOtherParts(
  mounted: readonly VolumeSnapshot[],
  histories: Awaited<ReturnType<typeof completeHistories>>,
): Promise<readonly VolumeSnapshot[]> {
  const pauseId = histories[0]?.all.find(({ id }) => id === mounted[0]?.id)?.pauseId;
  if (!pauseId) return mounted;
  const snapshots = [...mounted];
  for (const { of, repository, all } of histories) {
    const id = all.findLast((each) => each.pauseId === pauseId && !isEmpty(each))?.id;
    // A node has one scratch directory for each name.
    if (id !== undefined && snapshots.every(({ name }) => name !== of.name))
      snapshots.push({ ...of, id, ...(await repository.sizes(id)) });
  }
  return snapshots;
}

/** @param nodeId empty for the best node */
export function chooseNode(
  term: DrillTerm,
  { service, members }: DrilledTask,
  snapshots: readonly VolumeSnapshot[],
  nodeId: string,
): End | Refusal {
  return term.store.view((view) => {
    const homeId = members[0]?.value.home?.nodeId ?? '';
    const isHome = ({ id }: Node): boolean => isSameMachine(view, id, homeId);
    const needsHostFiles = keptBindsOf(service).length > 0;
    const isRemote = snapshots.every(({ target }) =>
      isS3(existingTarget(view, target).target.location),
    );
    const canRun = constraintTest([CAN_RUN]);
    return findTarget(
      { ...term, view, hasWaited: () => true },
      {
        volumes: members,
        sourceId: homeId,
        candidates: [...view.nodes.all()].filter(({ id }) => nodeId === '' || id === nodeId),
        needs: ({ id }) => {
          const hasHoles = restoresHoles(reportedVersion(term.reports.abilitiesOf(id), 'restic'));
          const bytes = snapshots.reduce(
            (sum, each) => sum + each.bytes - (hasHoles ? each.holeBytes : 0),
            0,
          );
          return { program: 'restic', bytes };
        },
        excludes: (node) => {
          if (!canRun(node)) return 'is not a Skein node with the Docker executor';
          return isAvailable(node) ? undefined : 'takes no new tasks';
        },
        // Only managers and the volume's node are known to have a directory target.
        penalty: (node) => {
          if (isHome(node)) return 1;
          return !needsHostFiles && (isRemote || node.role === NodeRole.MANAGER) ? 0 : 2;
        },
      },
    );
  });
}
