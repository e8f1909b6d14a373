/** Volumes that one task uses, whose data must be of one instant. */
import type { VolumeRecord } from '../../wire/gen/volume_records.ts';

export const shareTask = (a: VolumeRecord, b: VolumeRecord): boolean =>
  a.users.some(({ service, slot }) =>
    b.users.some((other) => other.service === service && other.slot === slot),
  );

/** Splits the items into groups whose members are tied directly or through other members. */
export function tiedGroups<T>(items: readonly T[], areTied: (a: T, b: T) => boolean): T[][] {
  const rest = new Set(items);
  const groups: T[][] = [];
  for (const first of rest) {
    const group = [first];
    rest.delete(first);
    for (const member of group) {
      const tied = [...rest].filter((other) => areTied(member, other));
      for (const other of tied) rest.delete(other);
      group.push(...tied);
    }
    groups.push(group);
  }
  return groups;
}
