/** The restore that messages advise for a volume whose data is gone. Alone, it would not match its stack's other data (BAK55). */
import type { VolumeRecord } from '../../wire/gen/volume_records.ts';
import type { NamedVolume } from '../../wire/gen/volumes.ts';
import { referenceOf } from './volume-reference.ts';
import { shareTask } from './volume-siblings.ts';
import { shellQuote } from '../../kit/shell-quote.ts';

export type KnownVolume = Pick<
  NamedVolume,
  'id' | 'name' | 'hostname' | 'record' | 'usedBy' | 'settings' | 'backupAt'
>;

export type RestoreAdvice = {
  /** Its words after `skein`. */
  readonly command: readonly string[];
  /** What it does to other volumes, in parentheses after a space. Empty if it names only one. */
  readonly effect: string;
  /** The quoted command, and its effect. */
  readonly text: string;
};

/** The volumes in use whose data belongs to the same restore points as this one's. */
function otherPartsOf(own: KnownVolume, all: readonly KnownVolume[]): readonly KnownVolume[] {
  const isPart = ({ record, backupAt, usedBy }: KnownVolume): boolean =>
    record?.hasOnlySentFiles === false && backupAt !== undefined && usedBy.length > 0;
  const stack = own.record?.stack;
  if (!stack || !isPart(own)) return [];
  const others = all.filter((each) => each !== own && each.record?.stack === stack && isPart(each));
  // A volume whose backups were turned off must not hold the stack at its last point.
  return own.settings?.backup === undefined
    ? others
    : others.filter(({ settings }) => settings?.backup !== undefined);
}

/** @param namesSiblings also names the volumes of the same task, which a restore includes anyway */
export function restoreAdvice(
  record: VolumeRecord,
  all: readonly KnownVolume[],
  namesSiblings = false,
): RestoreAdvice {
  const { name, home, stack } = record;
  const own = all.find((each) => each.name === name && each.record?.home?.nodeId === home?.nodeId);
  const others = own === undefined ? [] : otherPartsOf(own, all);
  const isWhole = others.some(
    (other) => namesSiblings || (other.record !== undefined && !shareTask(record, other.record)),
  );
  // Unlike the stack's name, these cannot be mistaken for one volume.
  const references =
    own === undefined
      ? [name]
      : [own, ...(isWhole ? others : [])].map((each) => referenceOf(each, all));
  const command = ['backup', 'restore', ...references];
  const effect = isWhole
    ? ` (stack ${stack} returns to its last restore point, losing the later writes to all its volumes)`
    : '';
  return { command, effect, text: `"skein ${command.map(shellQuote).join(' ')}"${effect}` };
}
