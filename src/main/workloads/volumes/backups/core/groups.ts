/** Which volumes are captured in one pause, so that their backups are of the same instant. */
import { deepEqual } from '../../../../../shared/kit/deep-equal.ts';
import type {
  VolumeBackupSettings,
  VolumeRecord,
} from '../../../../../shared/wire/gen/volume_records.ts';

export type Member = { readonly record: VolumeRecord; readonly backup: VolumeBackupSettings };

const hasHooks = ({ backup }: Member): boolean => backup.before.length + backup.after.length > 0;

const hooksOf = ({ backup }: Member) => [backup.before, backup.after, backup.service];

/** Replicas that share two volumes may be recorded with a different slot in each. */
export function shareTask(
  { record: a }: Pick<Member, 'record'>,
  { record: b }: Pick<Member, 'record'>,
): boolean {
  const isPerSlot = [a, b].some(({ source }) => source.includes('{{'));
  return a.users.some(({ service, slot }) =>
    b.users.some((other) => other.service === service && (other.slot === slot || !isPerSlot)),
  );
}

/** A group has one pair of hooks. */
const areCompatible = (a: Member, b: Member): boolean =>
  a.record.home?.nodeId === b.record.home?.nodeId &&
  a.backup.to === b.backup.to &&
  a.backup.noPause === b.backup.noPause &&
  (!hasHooks(a) || !hasHooks(b) || deepEqual(hooksOf(a), hooksOf(b)));

/** The smallest captures: the volumes of one task. In each group a volume with hooks comes first. */
export function captureGroups<T extends Member>(members: readonly T[]): [T, ...T[]][] {
  const groups: [T, ...T[]][] = [];
  for (const member of members.toSorted((a, b) => Number(hasHooks(b)) - Number(hasHooks(a)))) {
    const group = groups.find(
      (each) =>
        each.some((other) => shareTask(member, other)) &&
        each.every((other) => areCompatible(member, other)),
    );
    if (group === undefined) groups.push([member]);
    else group.push(member);
  }
  return groups;
}

/** The largest captures: all volumes that one node pauses. */
export function nodeGroups<T extends Member>(members: readonly T[]): [T, ...T[]][] {
  const byNode = Map.groupBy(captureGroups(members), ([first]) =>
    first.backup.noPause ? first : first.record.home?.nodeId,
  );
  return [...byNode.values()].map((groups) => groups.reduce((all, group) => [...all, ...group]));
}

/** Whether the settings put these volumes into one capture every time. */
export const areBackedUpTogether = (members: readonly Member[]): boolean =>
  new Set(members.map(({ backup }) => backup.schedule)).size === 1 &&
  captureGroups(members).length === 1;
