/** Keeps a task from starting on anything but its record's data (VOL2). */
import {
  EPOCH_LABEL,
  GUARD_OPTION,
  missingVolumeText,
  RECORD_LABEL,
} from '../../shared/model/volume-guard.ts';
import { isLocalVolume, isSticky, localVolumesOf } from '../../shared/model/volumes.ts';
import type { Task } from '../../shared/wire/gen/objects.ts';
import {
  Driver,
  type Mount,
  MountVolumeOptions,
  TaskState,
  type TaskStatus,
} from '../../shared/wire/gen/types.ts';
import { type VolumeRecord, VolumeRecordState } from '../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../store/record-kind.ts';
import type { TaskRow, View } from '../store/view.ts';
import { bindingsOf, claimantOf } from './bindings.ts';

/** The task as its node gets it; undefined where that is the stored task. */
export function guardedTask(view: View, row: TaskRow): Task | undefined {
  if (row.state > TaskState.RUNNING || localVolumesOf(row.shared().spec).length === 0) {
    return undefined;
  }
  const records = new Map<string, Stored<VolumeRecord>>();
  for (const { mount, record, isUser } of bindingsOf(view, claimantOf(row))) {
    if (isUser && record !== undefined && isSticky(record.value.mode)) {
      records.set(mount.source, record);
    }
  }
  if (records.size === 0) return undefined;
  const task = row.toTask();
  const { runtime } = task.spec;
  if (runtime?.case !== 'container') return undefined;
  const mounts = runtime.value.mounts.map((mount) => {
    const record = isLocalVolume(mount) ? records.get(mount.source) : undefined;
    return record === undefined ? mount : guarded(mount, record);
  });
  const value = { ...runtime.value, mounts };
  return { ...task, spec: { ...task.spec, runtime: { case: 'container', value } } };
}

function guarded(mount: Mount, { id, value: record }: Stored<VolumeRecord>): Mount {
  const options = mount.volumeOptions ?? MountVolumeOptions.create();
  const labels = { ...options.labels, [RECORD_LABEL]: id, [EPOCH_LABEL]: String(record.epoch) };
  const driverConfig =
    record.state === VolumeRecordState.NEW
      ? options.driverConfig
      : Driver.create({ ...options.driverConfig, options: { [GUARD_OPTION]: 'true' } });
  return { ...mount, volumeOptions: { ...options, labels, driverConfig } };
}

/** A reported status, with an engine's complaint about the guard option replaced by what it means. */
export function withGuardExplained(view: View, row: TaskRow, status: TaskStatus): TaskStatus {
  if (status.state <= TaskState.RUNNING || !status.err.includes(GUARD_OPTION)) return status;
  const names = bindingsOf(view, claimantOf(row)).map(({ name }) => name);
  // Engines write `create NAME: invalid option: ...`.
  const name = names.find((each) => status.err.includes(` ${each}:`)) ?? names[0];
  if (name === undefined) return status;
  const hostname = view.nodes.get(row.nodeId)?.description?.hostname ?? row.nodeId;
  return { ...status, err: missingVolumeText(name, hostname) };
}
