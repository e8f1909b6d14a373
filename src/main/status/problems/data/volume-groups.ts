/** Marks the problems that the volumes of a group have together, so that lists show them as one entry (PRB102). */
import type { ProblemCode } from '../../../../shared/model/monitoring/problems.ts';
import type { View } from '../../../cluster/store/view.ts';
import { groupOf, type Volume } from '../../../workloads/volumes/moves/groups.ts';
import { remainingCopies } from '../../../workloads/volumes/moves/wishes.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import type { Found } from '../source.ts';

/** Losses and backups are not among them, because each volume needs its own command. */
const SHARED: ReadonlySet<ProblemCode> = new Set([
  'copy-failed',
  'copy-overdue',
  'standby-unusable',
  'standby-stale',
  'failover-unready',
  'failover-pending',
  'move-failed',
  'move-stuck',
]);

/** One failover takes the whole group, but a volume without a copy needs another command. */
const isShared = (view: View, code: ProblemCode, { value }: Volume): boolean =>
  SHARED.has(code) || (code === 'failover-blocked' && remainingCopies(view, value).length > 0);

export function withGroups(view: View, all: readonly Found[]): readonly Found[] {
  const groups = new Map<string, readonly Volume[]>();
  return all.map((found) => {
    const volume = volumeRecords.get(view, found.objectId);
    if (volume === undefined || !isShared(view, found.code, volume)) return found;
    const members = groups.get(volume.id) ?? groupOf(view, volume);
    for (const { id } of members) groups.set(id, members);
    const [first, second] = members;
    return first === undefined || second === undefined ? found : { ...found, group: first.id };
  });
}
