/** What becomes of a copy that a failover has found deleted, changed or of another time (VMOV22, VMOV58). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import { timestampOf } from '../../../../shared/model/time.ts';
import { hostTimeText } from '../../../../shared/model/host-time.ts';
import { directoryVolumeName } from '../../../../shared/model/data/volumes.ts';
import { positionOfSource } from '../../../../shared/model/data/data-order.ts';
import {
  type VolumeJobStatus,
  VolumeJobStatusState,
} from '../../../../shared/wire/gen/volume_jobs.ts';
import { SetAsideData, SetAsideDataReason } from '../../../../shared/wire/gen/volume_records.ts';
import type { Stored } from '../../../cluster/store/record-kind.ts';
import {
  type Operated,
  sourceStandbyOf,
  withoutSource,
} from '../../../workloads/volumes/moves/transitions.ts';

type Member = Stored<Operated>;

export type Damage = {
  /** The error of the operation. */
  readonly error: string;
  /** The member's record, in which the next failover finds another copy. */
  readonly recordOf: (member: Member, nowMs: number) => Operated;
};

/** Makes the copy before the newest one the standby's copy. */
function steppedBack(record: Operated, keepsNewest: boolean): Operated {
  const source = sourceStandbyOf(record);
  const standbys = record.standbys.map((each) =>
    each === source
      ? {
          ...each,
          ...each.previous,
          previous: undefined,
          directory: each.spareDirectory,
          spareDirectory: keepsNewest ? each.directory : '',
        }
      : each,
  );
  return { ...record, standbys };
}

/** What is left of a changed copy may be all that there is, so it is never deleted automatically. */
function setAsideOf(record: Operated): SetAsideData {
  const { operation, epoch } = record;
  const position = positionOfSource(record);
  const { source: place, sourceDirectory: directory, dataAt: at, bytes } = operation;
  const reason = SetAsideDataReason.LAST_COPY;
  return SetAsideData.create({ place, directory, at, bytes, epoch, reason, position });
}

/** The node may have gone back to a snapshot. Its report corrects the standby's record once the operation has ended. */
function otherTimeOf(members: readonly Member[], check: VolumeJobStatus): Damage | undefined {
  const heldAt = (id: string) => check.filled.find(({ recordId }) => recordId === id)?.dataAt;
  const other = members.find(
    ({ id, value: { operation } }) =>
      !operation.isRevert && heldAt(id) !== undefined && !deepEqual(heldAt(id), operation.dataAt),
  );
  if (other === undefined) return undefined;
  const { name, operation } = other.value;
  const advice =
    operation.takeoverId === '' ? '. Run the command again to see what would be lost' : '';
  return {
    error: `the copy of ${name} on node ${operation.source?.hostname ?? ''} is from ${hostTimeText(heldAt(other.id))}, not ${hostTimeText(operation.dataAt)}${advice}`,
    recordOf: ({ id, value }) => ({
      ...value,
      setAside: value.setAside.map((data) =>
        data.directory === value.operation.sourceDirectory &&
        heldAt(id) !== undefined &&
        !deepEqual(heldAt(id), data.at)
          ? {
              ...data,
              at: heldAt(id),
              position: data.position && {
                ...data.position,
                epoch: 0,
                earliest: undefined,
                latest: undefined,
              },
            }
          : data,
      ),
    }),
  };
}

/** Undefined unless the check has ended, and has found a copy that cannot be used. */
export function damageOf(
  members: readonly Member[],
  check: VolumeJobStatus | undefined,
): Damage | undefined {
  if (check?.state !== VolumeJobStatusState.DONE) return undefined;
  const isSound = ({ id }: Member): boolean => check.filled.some((each) => each.recordId === id);
  const isChanged = ({ id }: Member): boolean => check.changedIds.includes(id);
  const damaged = members.filter((each) => !isSound(each));
  const operation = damaged[0]?.value.operation;
  if (operation === undefined) return otherTimeOf(members, check);
  const olderAt = check.spares[0]?.capturedAt;
  // The volumes of a task stay of one instant.
  const hasOlder =
    olderAt !== undefined &&
    members.every(({ id, value }) =>
      [
        sourceStandbyOf(value)?.previous,
        check.spares.find(({ recordId }) => recordId === id),
      ].every((copy) => deepEqual(copy?.capturedAt, olderAt)),
    );
  const causes = damaged.map((member) => {
    const { name, operation: own } = member.value;
    const copy = `the copy of ${name} on node ${own.source?.hostname ?? ''}`;
    return isChanged(member)
      ? `${copy} is damaged: files were removed, added or changed after it was verified, or their content is corrupt. It is set aside as ${directoryVolumeName(name, own.sourceDirectory)}`
      : `${copy} was deleted`;
  });
  const older = hasOlder ? [`That node has a sound copy of ${hostTimeText(olderAt)}`] : [];
  const advice = operation.isRevert
    ? members.length > 1
      ? ["Repeating the revert would leave the task's volumes with data from different times"]
      : []
    : operation.takeoverId === ''
      ? ['Run the command again to try an older copy']
      : [];
  return {
    error: [...causes, ...older, ...advice].join('. '),
    recordOf: (member, nowMs) => {
      const { value } = member;
      const record = hasOlder ? steppedBack(value, isSound(member)) : value;
      if (isSound(member)) return record;
      const rest = withoutSource(record);
      const at = timestampOf(nowMs);
      const failure = { error: causes[damaged.indexOf(member)] ?? '', since: at, at, count: 1 };
      return {
        ...rest,
        setAside: [...rest.setAside, ...(isChanged(member) ? [setAsideOf(value)] : [])],
        copyFailure: sourceStandbyOf(value) === undefined ? rest.copyFailure : failure,
      };
    },
  };
}
