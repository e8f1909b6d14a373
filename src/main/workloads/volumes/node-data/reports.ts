/** Stores what nodes have found in the containers of their tasks (BIND2, ANON4). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type { Env } from '../../../../shared/kit/env.ts';
import { possibleDataUses } from '../../../../shared/model/data/data.ts';
import { cleanPath } from '../../../../shared/model/tasks/docker-socket.ts';
import {
  anonymousTargetsOf,
  dataBindsOf,
  MOUNT_REPORT_LIMITS,
  VOLUMES_LOST_LABEL,
  ANONYMOUS,
} from '../../../../shared/model/data/node-data.ts';
import { invalidArgument } from '../../../../shared/rpc/refusals.ts';
import { containerOf } from '../../../../shared/spec/edit.ts';
import {
  type ReportMountsRequest,
  ServiceMountsRecord,
  type TaskMounts,
} from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Transaction } from '../../../cluster/store/transaction.ts';
import type { TaskRow } from '../../../cluster/store/view.ts';
import { claimantOf } from '../bindings.ts';
import { afterStart, bindsOf, pathOf, writeBindRecord } from './binds.ts';
import { isSameMachine } from '../machines.ts';
import { restoredOver } from './file-copies.ts';
import { noteDatabases } from './databases.ts';
import { forgetFormerCopies } from './former-files.ts';
import { noteKeptFiles } from './kept-files.ts';
import { keptVersionsOf } from '../../../../shared/model/data/mount-labels.ts';
import { hasEnded } from '../../../../shared/model/states.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { mountsRecordOf, updateMountsRecord, writtenTargetsOf } from './stored.ts';
import { keepsWrites } from '../../../../shared/model/data/sent-masks.ts';
import { recordWritten } from './attach.ts';
import { isJob } from '../../../../shared/model/checks/service-checks.ts';

const { tasks: TASKS_MAX, targets: TARGETS_MAX, pathLength: LENGTH_MAX } = MOUNT_REPORT_LIMITS;

const isTooLarge = (found: TaskMounts): boolean =>
  [
    found.localTargets,
    found.portableTargets,
    found.anonymousTargets,
    found.keptFiles,
    found.writtenVolumes.map(({ target }) => target),
    found.changedFiles.map(({ path }) => path),
  ].some((paths) => paths.length > TARGETS_MAX || paths.some(({ length }) => length > LENGTH_MAX));

type Report = { readonly row: TaskRow; readonly service: Service; readonly found: TaskMounts };

/** A node is believed only about its own tasks. */
export function believeMounts(
  tx: Transaction,
  nodeId: string,
  { tasks }: ReportMountsRequest,
  { newId, nowMs }: Pick<Env, 'newId' | 'nowMs'>,
): void {
  if (tasks.length > TASKS_MAX || tasks.some(isTooLarge)) {
    throw invalidArgument(
      `cannot report mounts: the limits are ${TASKS_MAX} tasks, ${TARGETS_MAX} paths in a list, and ${LENGTH_MAX} characters in a path`,
    );
  }
  for (const found of tasks) {
    const row = tx.tasks.get(found.taskId);
    if (row?.nodeId !== nodeId) continue;
    // A program may first write its file when its service is stopped or removed.
    believeChangedFiles(tx, { row, found }, newId, nowMs());
    const service = tx.services.get(row.serviceId);
    if (!service) continue;
    if (hasLostData(tx, { row, service, found })) noteLoss(tx, row);
    // A service that is being stopped gets its data back at its next start.
    believeWrites(tx, { row, service, found }, { newId, nowMs });
    if (row.desiredState === TaskState.REMOVE) continue;
    believeBinds(tx, { row, service, found }, newId);
    believeImageVolumes(tx, { row, service, found }, newId);
    noteKeptFiles(tx, found);
    noteDatabases(tx, found);
  }
}

export const hasLostVolumes = (row: TaskRow): boolean =>
  VOLUMES_LOST_LABEL in row.toTask().annotations.labels;

/** A replica's volumes with data have records, and so do not depend on its last container. */
function hasLostData(tx: Transaction, { row, service, found }: Report): boolean {
  if (!found.lostVolumes) return false;
  if (!found.isWatched) return found.anonymousTargets.length > 0;
  return row.slot === 0 && writtenTargetsOf(tx, service).length > 0;
}

function noteLoss(tx: Transaction, row: TaskRow): void {
  if (hasLostVolumes(row)) return;
  const task = row.toTask();
  const labels = { ...task.annotations.labels, [VOLUMES_LOST_LABEL]: 'true' };
  tx.tasks.update({ ...task, annotations: { ...task.annotations, labels } });
}

const union = (a: readonly string[], b: readonly string[]): string[] =>
  [...new Set([...a, ...b])].slice(-TARGETS_MAX).toSorted();

function believeWrites(
  tx: Transaction,
  { row, service, found }: Report,
  env: Pick<Env, 'newId' | 'nowMs'>,
): void {
  const { spec: task, serviceAnnotations: annotations } = row.shared();
  const isKept = (target: string): boolean =>
    !isJob(service.spec) && keepsWrites({ annotations, task }, target);
  const known = mountsRecordOf(tx, service.id) ?? ServiceMountsRecord.create();
  if (found.anonymousTargets.some(isKept)) {
    const others = known.unwatchedNodeIds.filter((id) => id !== row.nodeId);
    const unwatchedNodeIds = found.isWatched ? others : [...others, row.nodeId].toSorted();
    updateMountsRecord(tx, service.id, { unwatchedNodeIds }, env.newId);
  }
  const written = found.writtenVolumes.filter(
    ({ target, volume }) => ANONYMOUS.test(volume) && target.startsWith('/') && isKept(target),
  );
  if (written.length === 0) return;
  const targets = written.map(({ target }) => target);
  const ofImage = targets.filter((target) => !anonymousTargetsOf(task).includes(target));
  const change = {
    writtenTargets: union(known.writtenTargets, targets),
    writtenImageVolumes: union(known.writtenImageVolumes, ofImage),
  };
  updateMountsRecord(tx, service.id, change, env.newId);
  // The task of a global service never leaves its node.
  if (row.slot !== 0) for (const volume of written) recordWritten(tx, row, volume, env);
}

function believeBinds(tx: Transaction, { row, service, found }: Report, newId: () => string): void {
  const claimant = claimantOf(row);
  const pathsAt = (targets: readonly string[]): readonly string[] =>
    dataBindsOf(claimant.spec)
      .filter(({ target }) => targets.includes(cleanPath(target)))
      .flatMap((mount) => pathOf(mount, claimant) ?? []);
  const [local, portable] = [pathsAt(found.localTargets), pathsAt(found.portableTargets)];
  const binds = bindsOf(tx, claimant);
  for (const bind of binds) {
    const isPortable = portable.includes(bind.path);
    const started = isPortable || local.includes(bind.path) ? afterStart(tx, bind, row) : undefined;
    if (started === undefined) continue;
    const next = { ...started, isPortable, leftOn: isPortable ? undefined : started.leftOn };
    if (!deepEqual(next, bind.own?.value)) writeBindRecord(tx, bind, next, newId);
  }
  if (binds.length > 0 || service.spec.mode?.case !== 'replicated') return;
  const known = mountsRecordOf(tx, service.id)?.portablePaths ?? [];
  const portablePaths = union(known, portable).filter((path) => !local.includes(path));
  updateMountsRecord(tx, service.id, { portablePaths }, newId);
}

/**
 * When a copy that is first reported now counts as changed (BIND47). A node repeats the reports of ended tasks in each
 * session, and one that returns stops its replaced tasks. Neither may make a copy that the slot has left the newest.
 */
function firstChangeMs(tx: Transaction, row: TaskRow, nowMs: number): number {
  const successors = (row.slot === 0 ? [] : tx.tasks.bySlot(row.serviceId, row.slot)).filter(
    ({ nodeId, createdAtMs }) =>
      ![row.nodeId, ''].includes(nodeId) && createdAtMs > row.createdAtMs,
  );
  const endMs = hasEnded(row) && row.appliedAtMs > 0 ? row.appliedAtMs : nowMs;
  return Math.min(endMs, ...successors.map(({ createdAtMs }) => createdAtMs));
}

/** Only the versions that the service has, or can roll back to, are remembered. */
function believeChangedFiles(
  tx: Transaction,
  { row, found }: Omit<Report, 'service'>,
  newId: () => string,
  nowMs: number,
): void {
  if (found.changedFiles.length === 0) return;
  const { nodeId, serviceId } = row;
  const service = tx.services.get(serviceId);
  const known = mountsRecordOf(tx, serviceId)?.changedFiles ?? [];
  const added = possibleDataUses(claimantOf(row)).flatMap(({ target, file, key }) => {
    const path = found.changedFiles.find((each) => each.target === target)?.path;
    if (file === undefined || path === undefined) return [];
    const { secretId } = file;
    const old = known.find((copy) => copy.secretId === secretId && copy.nodeId === nodeId);
    // On the node of a restore, the file is the restored one.
    const home = old && restoredOver(tx, old)?.home;
    const isRestored = home !== undefined && isSameMachine(tx, home.nodeId, nodeId);
    const since = timestampOf(old === undefined ? firstChangeMs(tx, row, nowMs) : nowMs);
    return { secretId, nodeId, path, since, ...(!isRestored && old), key };
  });
  const others = known.filter(
    (copy) => copy.nodeId !== nodeId || added.every(({ secretId }) => secretId !== copy.secretId),
  );
  if (service === undefined)
    return updateMountsRecord(tx, serviceId, { changedFiles: [...others, ...added] }, newId);
  forgetFormerCopies(
    tx,
    added.map(({ key }) => key),
  );
  const versions = [service.spec, service.previousSpec]
    .flatMap((spec) => (spec === undefined ? [] : keptVersionsOf(spec.task)))
    .map(({ secretId }) => secretId);
  const changedFiles = [...others, ...added].filter(({ secretId }) => versions.includes(secretId));
  updateMountsRecord(tx, serviceId, { changedFiles }, newId);
}

function believeImageVolumes(
  tx: Transaction,
  { row, service, found }: Report,
  newId: () => string,
): void {
  const { spec } = row.shared();
  const asked = anonymousTargetsOf(spec);
  const paths = found.anonymousTargets.map(cleanPath).filter((path) => !asked.includes(path));
  if (paths.length === 0 || spec.runtime?.case !== 'container') return;
  const { image } = spec.runtime.value;
  const { image: knownImage = '', imageVolumes = [] } = mountsRecordOf(tx, service.id) ?? {};
  // During an update, tasks of both images report.
  if (knownImage !== '' && image !== containerOf(service.spec).image) return;
  const all = union(knownImage === image ? imageVolumes : [], paths);
  updateMountsRecord(tx, service.id, { image, imageVolumes: all }, newId);
}
