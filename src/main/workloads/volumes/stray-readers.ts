/** Finds the tasks that read a namesake of their volume, on another node than its data (SPLIT7). */
import { keepsReplicasApart } from '../../../shared/model/data/data-sharing.ts';
import { originOf } from '../../../shared/model/data/sent-archives.ts';
import { isSticky } from '../../../shared/model/data/volumes.ts';
import { constraintTest } from '../../../shared/model/placement/constraints.ts';
import { isAlive } from '../../../shared/model/states.ts';
import { declaringStackOf } from '../../../shared/stack/labels.ts';
import type { Node, Service } from '../../../shared/wire/gen/objects.ts';
import { UpdateStatusUpdateState } from '../../../shared/wire/gen/types.ts';
import { VolumeMode, VolumeRecordState } from '../../../shared/wire/gen/volume_records.ts';
import type { NamedVolume, ReportedVolume } from '../../../shared/wire/gen/volumes.ts';
import type { TaskRow, View } from '../../cluster/store/view.ts';
import { isSameMachine } from './machines.ts';
import { placedTasks, type ServiceMount, taskMounts } from './mounts.ts';
import { volumeRecords } from './stored.ts';

type Reports = ReadonlyMap<string, ReportedVolume>;

const { UPDATING, ROLLBACK_STARTED } = UpdateStatusUpdateState;

const isRollingOut = ({ updateStatus }: Service): boolean =>
  updateStatus?.state === UPDATING || updateStatus?.state === ROLLBACK_STARTED;

/** The nodes whose data the readers should see: the home, or without a record those that have files. */
function nodesWithData(
  view: View,
  { record, writtenMode }: NamedVolume,
  mounts: readonly ServiceMount[],
  reports: Reports,
): readonly Node[] {
  if (writtenMode === VolumeMode.LOOSE) return [];
  const isWritten = mounts.some(({ mount }) => !mount.readonly);
  const withFiles = [...reports].flatMap(([id, { size }]) => ((size?.bytes ?? 0) > 0 ? id : []));
  // Writers without a record have a volume on each node.
  if (record === undefined)
    return isWritten ? [] : withFiles.flatMap((id) => view.nodes.get(id) ?? []);
  const home = view.nodes.get(record.home?.nodeId ?? '');
  if (home === undefined || record.state !== VolumeRecordState.BOUND || record.leftBehind)
    return [];
  const isDeclared = mounts.some(({ mount }) => declaringStackOf(mount) !== undefined);
  const hasData = isSticky(record.mode)
    ? isWritten || withFiles.includes(home.id)
    : isWritten && isDeclared;
  return hasData ? [home] : [];
}

export type Strays = {
  readonly sources: readonly Node[];
  readonly tasks: readonly TaskRow[];
  readonly reports: Reports;
};

export function strayReaders(
  view: View,
  volume: NamedVolume,
  mounts: readonly ServiceMount[],
  reports: Reports,
): Strays {
  const { name, record } = volume;
  const sources = nodesWithData(view, volume, mounts, reports);
  const readers = mounts
    .filter(({ mount, service }) => originOf(mount) === undefined && !isRollingOut(service))
    .map(({ service }) => service.spec)
    .filter((spec) => spec.mode?.case === 'replicated' && !keepsReplicasApart(spec))
    .filter(({ task }) => sources.some(constraintTest(task.placement?.constraints ?? [])))
    .map(({ annotations }) => annotations.name);
  const homes = volumeRecords.find(view, name).flatMap(({ value }) => value.home?.nodeId ?? []);
  const tasks = placedTasks(view, readers, name).filter((task) => {
    const report = reports.get(task.nodeId);
    const isNamesake = record === undefined ? report?.size?.bytes === 0 : report !== undefined;
    return (
      isNamesake &&
      isAlive(view.nodes.get(task.nodeId)) &&
      taskMounts(view, task, name).every(({ readonly }) => readonly) &&
      !homes.some((id) => isSameMachine(view, id, task.nodeId))
    );
  });
  return { sources, tasks, reports };
}
