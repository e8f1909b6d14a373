/** The stored entries that say which anonymous volume a slot has at each path (ANON6). */
import { dataKindOf } from '../../../../shared/model/data/data.ts';
import { cleanPath, mountsOf } from '../../../../shared/model/tasks/docker-socket.ts';
import { AnonymousRecord } from '../../../../shared/wire/gen/mounts.ts';
import type { TaskSpec } from '../../../../shared/wire/gen/specs.ts';
import { Mount, MountType } from '../../../../shared/wire/gen/types.ts';
import { RecordKind, type Stored } from '../../../cluster/store/record-kind.ts';
import type { View } from '../../../cluster/store/view.ts';

type ServiceSlot = Pick<AnonymousRecord, 'serviceId' | 'slot'>;

const keyOf = ({ serviceId, slot }: ServiceSlot): string => `${serviceId}.${slot}`;

export const anonymousRecords = new RecordKind<AnonymousRecord>(
  'anonymous-volume',
  AnonymousRecord,
  keyOf,
);

export const anonymousRecordsOf = (
  view: View,
  slot: ServiceSlot,
): readonly Stored<AnonymousRecord>[] => anonymousRecords.find(view, keyOf(slot));

/** Undefined if the slot has left the volume, or the spec has replaced or dropped its mount. */
export function mountOfEntry(entry: AnonymousRecord, spec: TaskSpec): Mount | undefined {
  const { target, volume: source, isDeclared, isDetached } = entry;
  if (isDetached) return undefined;
  const asked = mountsOf(spec).find((mount) => cleanPath(mount.target) === target);
  if (asked !== undefined)
    return dataKindOf(asked) === 'anonymous' ? { ...asked, source } : undefined;
  return isDeclared ? undefined : Mount.create({ type: MountType.VOLUME, source, target });
}
