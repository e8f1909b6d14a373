/** The keys by which the store finds volumes, so that a change of one stack reads no other stack's. */
import type { Resource } from '../../wire/gen/objects.ts';
import type { ServiceSpec } from '../../wire/gen/specs.ts';
import { VolumeRecord } from '../../wire/gen/volume_records.ts';
import { localVolumesOf } from './volumes.ts';

/** Of the services that mount a volume whose name is a template. */
export const ANY_VOLUME = '*';

export const mountKeys = ({ task }: ServiceSpec): readonly string[] =>
  localVolumesOf(task).map(({ source }) => (source.includes('{{') ? ANY_VOLUME : source));

/** Of the records that are moved, copied, leased or restored. Only those give a node a job, or halt a stack. */
export const ACTIVE_VOLUME = 'active';
export const homeKey = (nodeId: string): string => `home ${nodeId}`;
export const userKey = (service: string): string => `user ${service}`;

const isActive = (record: VolumeRecord): boolean =>
  (record.operation ?? record.unswapped ?? record.copyRun ?? record.lease) !== undefined ||
  record.startChecks.length + record.setAside.length + record.rewinds.length > 0;

export function volumeRecordKeys({ kind, payload }: Resource): readonly string[] {
  if (kind !== 'com.skein.volume' || payload === undefined) return [];
  const record = VolumeRecord.decode(payload.value);
  return [
    homeKey(record.home?.nodeId ?? ''),
    ...record.users.map(({ service }) => userKey(service)),
    ...(isActive(record) ? [ACTIVE_VOLUME] : []),
  ];
}
