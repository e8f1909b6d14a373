/** The copies and backups that the cluster has no record of starting, from which a user can choose a volume's data. */
import { skeinCommand } from '../../../../shared/client/diagnosis/diagnosis.ts';
import { positionOfSetAside } from '../../../../shared/model/data/data-order.ts';
import { unknownCopiesOf } from '../../../../shared/model/data/unknown-copies.ts';
import { directoryVolumeName } from '../../../../shared/model/data/volumes.ts';
import { hostDate, hostTimeText } from '../../../../shared/model/host-time.ts';
import { millisOf, secondText } from '../../../../shared/model/time.ts';
import type { DataPosition } from '../../../../shared/wire/gen/volume_records.ts';
import type { View } from '../../../cluster/store/view.ts';
import { undecidedBackups, unknownBackups } from '../../../workloads/volumes/backups/unknown.ts';
import { byId } from '../../../workloads/volumes/moves/groups.ts';
import { copyHistories, stackOfVolume, volumeRecords } from '../../../workloads/volumes/stored.ts';

/** A candidate's data of one volume. Without a record's ID, it stands for any volume of that name. */
export type Part = {
  readonly name: string;
  readonly recordId?: string | undefined;
  readonly position: DataPosition | undefined;
};

export type Candidate = {
  readonly kind: 'copy' | 'backup';
  /** Empty outside stacks. */
  readonly stack: string;
  readonly parts: readonly Part[];
  /** Such as "backup ru3bqkz3 from TIME". */
  readonly title: string;
  /** Undefined for the copy of a volume that the cluster does not know. */
  readonly command: string | undefined;
};

/** One for the volumes that were copied together, because a revert takes them all. */
function copiesOf(view: View): Candidate[] {
  const recorded = volumeRecords
    .all(view)
    .toSorted(byId)
    .flatMap(({ id: recordId, value }) =>
      unknownCopiesOf(value).map((data) => {
        return { name: value.name, recordId, stack: stackOfVolume(view, value), data };
      }),
    );
  const orphans = copyHistories
    .all(view)
    .flatMap(({ value: { name, orphans: all } }) =>
      all.map((data) => ({ name, recordId: undefined, stack: '', data })),
    );
  const runs = Map.groupBy(
    [...recorded, ...orphans],
    ({ data, recordId }) =>
      `${data.place?.nodeId} ${hostDate(data.at).getTime()} ${recordId === undefined}`,
  );
  return [...runs.values()].flatMap((members): Candidate[] => {
    const [first] = members;
    if (first === undefined) return [];
    const { place, at, directory } = first.data;
    const revert = skeinCommand('volume', 'revert', directoryVolumeName(first.name, directory));
    const parts = members.map(({ name, recordId, data }) => {
      return { name, recordId, position: positionOfSetAside(data) };
    });
    const title = `the copy on node ${place?.hostname ?? ''} from ${hostTimeText(at)}`;
    return [{ kind: 'copy', stack: first.stack, parts, title, command: first.recordId && revert }];
  });
}

/** The latest first. A restore names the volumes if the point lacks some, or would undo a decision about others. */
function backupsOf(view: View): Candidate[] {
  const all = undecidedBackups(view).filter(({ name }) => name !== '');
  const stored = unknownBackups.all(view).flatMap(({ value }) => value.backups);
  const decidedPoints = new Set(stored.flatMap((each) => (each.isDecided ? each.pointId : [])));
  const ofStacks = Map.groupBy(all, ({ stack }) => stack);
  return Array.from(Map.groupBy(all, ({ pointId }) => pointId))
    .flatMap(([id, backups]): Candidate[] => {
      const [first] = backups;
      if (first === undefined) return [];
      const { stack, dataAt } = first;
      const names = backups.map(({ name }) => name);
      const lacksVolumes =
        stack !== '' && ofStacks.get(stack)?.some(({ name }) => !names.includes(name));
      const whole = stack === '' ? names : [stack];
      const words = lacksVolumes || decidedPoints.has(id) ? [...names, '--separately'] : whole;
      const title = `backup ${id} from ${secondText(millisOf(dataAt))}`;
      const command = skeinCommand('backup', 'restore', ...words, '--id', id);
      return [{ kind: 'backup', stack, parts: backups, title, command }];
    })
    .toReversed();
}

export const unknownCandidates = (view: View): Candidate[] => [
  ...copiesOf(view),
  ...backupsOf(view),
];
