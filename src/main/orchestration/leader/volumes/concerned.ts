/** Whose data a change can concern, so that a new stack makes the leader look at no other. */
import { dataBindsOf } from '../../../../shared/model/data/node-data.ts';
import { ANY_VOLUME } from '../../../../shared/model/data/volume-index.ts';
import { stackOf } from '../../../../shared/stack/labels.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import type { VolumeRecord } from '../../../../shared/wire/gen/volume_records.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import type { View } from '../../../cluster/store/view.ts';
import { owningStackOf } from '../../../workloads/volumes/moves/stack-halt.ts';
import { volumeRecords } from '../../../workloads/volumes/stored.ts';
import { onlyAddsAddresses } from '../allocation/address-changes.ts';

/** Only services of one stack share anonymous volumes and files. */
export const possibleUsersOf = (view: View, record: VolumeRecord): readonly Service[] => [
  ...view.services.find('volume', record.name),
  ...view.services.find('volume', ANY_VOLUME),
  ...view.services.find('stack', owningStackOf(view, record)),
];

/** The stacks whose groups these changes can lead to another node. Changes of tasks are left out. */
export function stacksConcerned(
  view: View,
  changes: readonly Change[],
): 'all' | ReadonlySet<string | undefined> {
  const stacks = new Set<string | undefined>();
  for (const change of changes) {
    const record = volumeRecords.of(change)?.value;
    if (record !== undefined) {
      for (const service of possibleUsersOf(view, record)) stacks.add(stackOf(service));
    } else if (change.kind === 'service') {
      const isNew = change.action === 'create' || onlyAddsAddresses(change);
      if (!isNew || dataBindsOf(change.object.spec.task).length > 0) return 'all';
      stacks.add(stackOf(change.object));
    } else if (['node', 'resource'].includes(change.kind) && !onlyAddsAddresses(change))
      return 'all';
  }
  return stacks;
}
