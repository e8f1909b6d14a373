/** The stored records of named volumes, and the policies that users set for them. */
import { timestampOf } from '../../shared/model/time.ts';
import type { Node } from '../../shared/wire/gen/objects.ts';
import {
  type VolumeMode,
  type VolumePlace,
  VolumePolicy,
  VolumeRecord,
} from '../../shared/wire/gen/volume_records.ts';
import { RecordKind } from '../store/record-kind.ts';
import type { View } from '../store/view.ts';

export const volumeRecords = new RecordKind('volume', VolumeRecord, ({ name }) => name);

/** At most one for a name. */
export const volumePolicies = new RecordKind('volume-policy', VolumePolicy, ({ name }) => name);

/** Former homes that a record lists. */
const FORMER_HOMES_MAX = 8;

/** The mode that the user has set for a volume, by its own name or else by its template. */
export function policyModeOf(view: View, name: string, source: string): VolumeMode | undefined {
  const [policy] = [...volumePolicies.find(view, name), ...volumePolicies.find(view, source)];
  return policy?.value.mode;
}

export const placeOf = (node: Node): VolumePlace => ({
  nodeId: node.id,
  hostname: node.description?.hostname ?? node.id,
});

/** The record with another home, or with none; the one that it had becomes a former home. */
export function rehomed(
  record: VolumeRecord,
  home: VolumePlace | undefined,
  nowMs: number,
): VolumeRecord {
  const formerHomes = [...(record.home === undefined ? [] : [record.home]), ...record.formerHomes]
    .filter(({ nodeId }) => nodeId !== home?.nodeId)
    .slice(0, FORMER_HOMES_MAX);
  return { ...record, home, formerHomes, since: timestampOf(nowMs), leftBehind: false };
}
