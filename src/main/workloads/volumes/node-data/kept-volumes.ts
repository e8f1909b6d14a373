/** The anonymous volumes that a slot keeps. Its tasks mount them by name, so the rules of named volumes apply (ANON6). */
import { hasComposeDefaults } from '../../../../shared/model/compose-defaults.ts';
import type { Claimant } from '../../../../shared/model/data/data.ts';
import { mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { isEngineNode } from '../../../../shared/model/nodes/engines.ts';
import { ANONYMOUS } from '../../../../shared/model/data/node-data.ts';
import { localVolumesOf } from '../../../../shared/model/data/volumes.ts';
import type { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { Mount } from '../../../../shared/wire/gen/types.ts';
import type { VolumeRecord, AnonymousMount } from '../../../../shared/wire/gen/volume_records.ts';
import type { TaskRow, View } from '../../../cluster/store/view.ts';
import { declaredSettingsOf, policyModeOf, volumeRecords } from '../stored.ts';
import { anonymousRecords, anonymousRecordsOf, mountOfEntry } from './anonymous-records.ts';
import { fileMountsOf } from './file-volumes.ts';
import { mountsRecordOf, writtenTargetsOf } from './stored.ts';

/** Undefined once a user has removed the volume. */
export const volumeRecordOf = (view: View, { volume }: AnonymousRecord): VolumeRecord | undefined =>
  volumeRecords.find(view, volume)[0]?.value;

/** Undefined once a user has removed the volume. */
export function anonymousMountOf(view: View, kept: AnonymousRecord): AnonymousMount | undefined {
  const { volume, slot, target, isDeclared } = kept;
  const user = volumeRecordOf(view, kept)?.users[0];
  return user && { volume, service: user.service, slot, target, isDeclared };
}

/** Of the volumes that slots use, or get back with their services, by the volume's name. */
export const anonymousMounts = (view: View): ReadonlyMap<string, AnonymousMount> =>
  new Map(
    anonymousRecords
      .all(view)
      .filter(({ value }) => !value.isDetached)
      .flatMap(({ value }) => anonymousMountOf(view, value) ?? [])
      .map((mount) => [mount.volume, mount]),
  );

const NONE: readonly Mount[] = [];

/** The mounts that a task gets in addition to its spec's, or in place of their anonymous volumes. */
export function keptMountsOf(view: View, task: Claimant): readonly Mount[] {
  if (!hasComposeDefaults(task.serviceAnnotations)) return NONE;
  return anonymousRecordsOf(view, task).flatMap(({ value }) =>
    volumeRecordOf(view, value) === undefined ? [] : (mountOfEntry(value, task.spec) ?? []),
  );
}

/** The slots that keep a volume, with or without a task, in ascending order. */
export function keptSlotsOf(view: View, service: Service): readonly number[] {
  if (writtenTargetsOf(view, service).length === 0) return [];
  const slots = anonymousRecords
    .all(view)
    .flatMap(({ value }) =>
      value.serviceId === service.id && !value.isDetached ? value.slot : [],
    );
  return [...new Set(slots)].toSorted((a, b) => a - b);
}

/** All mounts of a task that can have a volume record. */
export function volumeMountsOf(view: View, task: Claimant): readonly Mount[] {
  const kept = [...keptMountsOf(view, task), ...fileMountsOf(view, task)];
  return kept.length === 0 ? localVolumesOf(task.spec) : [...localVolumesOf(task.spec), ...kept];
}

const namesVolume = (service: Service | undefined, name: string): boolean =>
  service !== undefined && mountsOf(service.spec.task).some(({ source }) => source === name);

/** Whether the task's other data may fail over without this volume: it is anonymous, and no user has set anything for it or mounted it by name (ANON23). */
export const mayStayBehind = (view: View, record: VolumeRecord): boolean =>
  ANONYMOUS.test(record.name) &&
  (declaredSettingsOf(view, record) ?? policyModeOf(view, record.name, record.source)) ===
    undefined &&
  !record.users.some(({ service }) => namesVolume(view.services.byName(service), record.name)) &&
  record.users.some(({ service, slot }) =>
    anonymousRecordsOf(view, { serviceId: view.services.byName(service)?.id ?? '', slot }).some(
      ({ value }) => value.volume === record.name,
    ),
  );

/** Like `isWatched`, but the node may have been removed since. */
export function wasWatched(view: View, row: TaskRow): boolean {
  const node = view.nodes.get(row.nodeId);
  return (
    hasComposeDefaults(row.shared().serviceAnnotations) &&
    (node === undefined || !isEngineNode(node)) &&
    mountsRecordOf(view, row.serviceId)?.unwatchedNodeIds.includes(row.nodeId) !== true
  );
}

/** Whether the task's node reports its writes to anonymous volumes. */
export const isWatched = (view: View, row: TaskRow): boolean =>
  view.nodes.get(row.nodeId) !== undefined && wasWatched(view, row);
