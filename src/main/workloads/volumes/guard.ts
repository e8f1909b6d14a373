/** Keeps a task from starting on anything but its record's data (VOL2, GONE1, GONE2). */
import {
  EPOCH_LABEL,
  GUARD_OPTION,
  missingDirectoryText,
  missingVolumeText,
  RECORD_LABEL,
} from '../../../shared/model/data/volume-guard.ts';
import { POOL_LABEL } from '../../../shared/model/data/pool.ts';
import { isLocalVolume, isSticky } from '../../../shared/model/data/volumes.ts';
import type { Task } from '../../../shared/wire/gen/objects.ts';
import {
  Driver,
  type Mount,
  MountBindOptions,
  MountVolumeOptions,
  TaskState,
  type TaskStatus,
} from '../../../shared/wire/gen/types.ts';
import { type VolumeRecord, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../cluster/store/record-kind.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { bindingsOf, claimantOf } from './bindings.ts';
import { declaredTaskData, type DataUse } from '../../../shared/model/data/data.ts';
import { mountsOf } from '../../../shared/model/tasks/docker-socket.ts';
import { hasMountLabel } from '../../../shared/model/data/mount-labels.ts';
import { isSameMachine } from './machines.ts';
import { recordsAt } from './node-data/bind-index.ts';
import { isGuarded, mountsRecordOf } from './node-data/stored.ts';
import { settingsOf } from './stored.ts';
import { keptMountsOf } from './node-data/kept-volumes.ts';

/** The task's directories that have held data on its host. */
function recordedDirectoriesOf(view: View, row: TaskRow): readonly DataUse[] {
  return declaredTaskData(claimantOf(row)).filter(
    ({ kind, key }) =>
      kind === 'directory' &&
      recordsAt(view, key).some(
        (record) =>
          isGuarded(view, record) && isSameMachine(view, row.nodeId, record.home?.nodeId ?? ''),
      ),
  );
}

/** The targets of the mounts whose sources placement has let the task's node create (BIND8). */
function createdSourcesOf(view: View, row: TaskRow): readonly string[] {
  if (!hasMountLabel(row.shared().serviceAnnotations.labels, 'createPath')) return [];
  const paths = (mountsRecordOf(view, row.serviceId)?.sources ?? []).flatMap((use) =>
    use.isCreated && !use.isStarted && use.nodeId === row.nodeId ? use.path : [],
  );
  if (paths.length === 0) return [];
  const recorded = recordedDirectoriesOf(view, row).map(({ key }) => key);
  return declaredTaskData(claimantOf(row)).flatMap(({ key, mount }) =>
    mount !== undefined && paths.includes(key) && !recorded.includes(key) ? mount.target : [],
  );
}

function assignedMountsOf(view: View, row: TaskRow): readonly Mount[] {
  const own = mountsOf(row.shared().spec);
  const kept = keptMountsOf(view, claimantOf(row));
  if (kept.length === 0) return own;
  return [...own.filter(({ target }) => kept.every((each) => each.target !== target)), ...kept];
}

/** The task as its node gets it; undefined where that is the stored task. */
export function guardedTask(view: View, row: TaskRow): Task | undefined {
  if (row.state > TaskState.RUNNING) return undefined;
  const asked = assignedMountsOf(view, row);
  if (asked.length === 0) return undefined;
  const records = new Map<string, Stored<VolumeRecord>>();
  for (const { mount, record, isUser } of bindingsOf(view, claimantOf(row))) {
    if (!isUser || record === undefined) continue;
    const { mode, home } = record.value;
    if (isSticky(mode) || isSameMachine(view, row.nodeId, home?.nodeId ?? ''))
      records.set(mount.source, record);
  }
  const creates = asked.some(({ bindOptions }) => bindOptions?.createmountpoint === true);
  const paths = creates ? recordedDirectoriesOf(view, row).map(({ mount }) => mount?.source) : [];
  const created = createdSourcesOf(view, row);
  if (records.size + paths.length + created.length === 0) return undefined;
  const task = row.toTask();
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return undefined;
  const mounts = asked.map((mount) => {
    if (mount.bindOptions !== undefined && paths.includes(mount.source))
      return { ...mount, bindOptions: { ...mount.bindOptions, createmountpoint: false } };
    if (created.includes(mount.target))
      return {
        ...mount,
        bindOptions: MountBindOptions.create({ ...mount.bindOptions, createmountpoint: true }),
      };
    const record = isLocalVolume(mount) ? records.get(mount.source) : undefined;
    return record === undefined ? mount : guarded(view, mount, record);
  });
  const value = { ...runtime.value, mounts };
  return { ...task, spec: { ...task.spec, runtime: { case: 'container', value } } };
}

function guarded(view: View, mount: Mount, { id, value: record }: Stored<VolumeRecord>): Mount {
  const options = mount.volumeOptions ?? MountVolumeOptions.create();
  // Without an epoch the node writes no marker. A loose volume changes nodes without a new one.
  const epoch = isSticky(record.mode) && { [EPOCH_LABEL]: String(record.epoch) };
  const isNew = record.state === VolumeRecordState.NEW;
  const { copies, backup } = (isNew && settingsOf(view, record)) || {};
  const pool = ((copies?.count ?? 0) > 0 || backup !== undefined) && { [POOL_LABEL]: 'true' };
  const labels = { ...options.labels, [RECORD_LABEL]: id, ...epoch, ...pool };
  const driverConfig = isNew
    ? options.driverConfig
    : Driver.create({ ...options.driverConfig, options: { [GUARD_OPTION]: 'true' } });
  return { ...mount, volumeOptions: { ...options, labels, driverConfig } };
}

/** How engines report the missing source of a bind mount, and the missing device of a volume. */
const lacksPath = (err: string, path: string): boolean =>
  new RegExp(
    `source path does not exist: ${RegExp.escape(path)}/?(?: |$)|mount ${RegExp.escape(path)}/?:.*no such file`,
  ).test(err);

/** A reported status, with an engine's complaint about recorded data replaced by what it means. */
export function withGuardExplained(view: View, row: TaskRow, status: TaskStatus): TaskStatus {
  if (status.state <= TaskState.RUNNING || status.err === '') return status;
  const hostname = view.nodes.get(row.nodeId)?.description?.hostname ?? row.nodeId;
  const gone = recordedDirectoriesOf(view, row).find(({ key }) => lacksPath(status.err, key));
  if (gone !== undefined) return { ...status, err: missingDirectoryText(gone.key, hostname) };
  if (!status.err.includes(GUARD_OPTION)) return status;
  const names = bindingsOf(view, claimantOf(row)).map(({ name }) => name);
  // Engines write `create NAME: invalid option: ...`.
  const name = names.find((each) => status.err.includes(` ${each}:`)) ?? names[0];
  if (name === undefined) return status;
  return { ...status, err: missingVolumeText(name, hostname) };
}
