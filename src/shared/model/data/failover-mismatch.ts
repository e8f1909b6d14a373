/** A failover takes some volumes back to a copy, while the others of their stack keep all writes (BAK57). */
import { shellQuote } from '../../kit/shell-quote.ts';
import {
  type AnonymousMount,
  type AutomaticFailover,
  DataPosition,
  type VolumeRecord,
} from '../../wire/gen/volume_records.ts';
import { type KnownVolume, restoreAdvice } from './restore-advice.ts';
import { millisOf, secondText } from '../time.ts';
import { withAllTitlesAmong } from './volume-titles.ts';
import { failedOverText } from './volume-failover.ts';
import { referenceOf } from './volume-reference.ts';
import { byCaptureTime, type DatedData, orderOf, positionOfCopy } from './data-order.ts';
import { copiesNotOlderThan, fallbacksOf } from './volume-moves.ts';
import { directoryVolumeName } from './volumes.ts';

/** The stack's volumes that are in use and hold more than sent files. */
export const dataOfStack = <T extends KnownVolume>(
  stack: string,
  all: readonly T[],
): readonly T[] =>
  all.filter(
    ({ record, usedBy }) =>
      stack !== '' && record?.stack === stack && !record.hasOnlySentFiles && usedBy.length > 0,
  );

/**
 * Names the volumes that are ahead, and the ways to data that matches. Empty if none is ahead.
 * @param goesBack whether a volume loses the same writes
 */
export function mismatchSentences(
  record: VolumeRecord,
  all: readonly KnownVolume[],
  goesBack: (other: VolumeRecord) => boolean,
): readonly string[] {
  const { name, stack } = record;
  const ahead = dataOfStack(stack, all).filter(
    ({ record: other }) => other !== undefined && !goesBack(other),
  );
  if (ahead.length === 0) return [];
  const names = ahead.map((each) => referenceOf(each, all));
  const { command } = restoreAdvice(record, all, true);
  const left = names.filter((each) => !command.includes(each));
  const except = left.length === 0 ? '' : `, except ${left.join(', ')},`;
  const restore =
    `Or take the stack${except} back to a restore point from before the failover, losing all later writes: ` +
    `find its ID with "skein backup ls ${shellQuote(stack)}", and run "skein ${command.map(shellQuote).join(' ')} --id ID"`;
  return [
    `The failover leaves ${names.join(', ')} of stack ${stack} ahead, with data that may refer to what ${name} lacks`,
    'If the old node returns with its data, copy what is missing from there (see "skein volume ls --all"); ' +
      '"skein volume revert" returns to that data, but drops the writes since the failover',
    ...(left.length < names.length ? [restore] : []),
  ];
}

/**
 * Names a backup that began after the copy of a failover had ended. The end is unknown if the copy's host has returned
 * to a snapshot, and then a backup that began after the copy's start may be newer.
 * @param others the failover's other volumes whose backups belong to the same restore point
 */
export function newerBackupSentences(
  name: string,
  { backupAt, position }: Pick<AutomaticFailover, 'backupAt' | 'position'>,
  others: readonly string[] = [],
): readonly string[] {
  const isNewer = orderOf(DataPosition.create({ earliest: backupAt }), position) === 'newer';
  const mayBeNewer =
    position?.earliest !== undefined &&
    position.latest === undefined &&
    millisOf(backupAt) > millisOf(position.earliest);
  if (!isNewer && !mayBeNewer) return [];
  const names = [name, ...others];
  return [
    `The backup of ${names.join(', ')} from ${secondText(millisOf(backupAt))} ${isNewer ? 'is' : 'may be'} newer than the copy: ` +
      `find its ID with "skein backup ls ${name}", and use it with "skein backup restore ${names.join(' ')} --id ID"`,
  ];
}

/** Names the standby copies that a failover to the data on this node sets aside. Without a position, none is. */
export function unusedCopySentences(
  record: VolumeRecord,
  sourceId: string | undefined,
  position: DataPosition | undefined,
): readonly string[] {
  if (position === undefined) return [];
  const source = fallbacksOf(record).find(({ place }) => place.nodeId === sourceId);
  return copiesNotOlderThan(record, position)
    .filter(({ place, directory }) => place?.nodeId !== sourceId || directory !== source?.directory)
    .map((copy) => {
      const is = orderOf(positionOfCopy(copy), position) === 'newer' ? 'is' : 'may be';
      return `Node ${copy.place?.hostname ?? ''} has a copy of ${record.name} that ${is} newer, which will be set aside as ${directoryVolumeName(record.name, copy.directory)}`;
    });
}

const copyOf = ({ position, dataAt }: AutomaticFailover): DatedData => ({
  position: positionOfCopy({ position, epoch: 0 }),
  at: dataAt,
});

/** What an automatic failover has done to the volume and its stack. */
export function failoverReport(
  record: VolumeRecord,
  done: AutomaticFailover,
  all: readonly KnownVolume[],
  mounts: readonly AnonymousMount[],
): string {
  const [copyMs, doneMs] = [millisOf(done.position?.earliest), millisOf(done.at)];
  const wentBack = ({ failedOver, rewinds }: VolumeRecord): boolean =>
    (failedOver !== undefined &&
      millisOf(failedOver.at) >= copyMs &&
      byCaptureTime(copyOf(failedOver), copyOf(done)) >= 0) ||
    rewinds.some(({ at, to }) => millisOf(at) > doneMs && millisOf(to) < doneMs);
  const sentences = mismatchSentences(record, all, (other) => other === record || wentBack(other));
  const parts = [failedOverText(done), ...newerBackupSentences(record.name, done), ...sentences];
  return withAllTitlesAmong(parts.join('. '), mounts);
}
