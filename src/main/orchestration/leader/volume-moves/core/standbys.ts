/** Which standbys a volume keeps, and when each gets its next copy (VMOV7, VMOV8). */
import { millisOf } from '../../../../../shared/model/time.ts';
import { hostDate } from '../../../../../shared/model/host-time.ts';
import type { VolumeStandby } from '../../../../../shared/wire/gen/volume_records.ts';
import { newestCopyFirst } from '../../../../../shared/model/data/data-order.ts';

/** A standby that gets no copy for this long is replaced. */
export const REPLACE_AFTER_MS = 30 * 60_000;
/** A failed copy is tried again after this time, unless the schedule is faster. */
const RETRY_MS = 60_000;

export type StandbyFacts = {
  readonly standby: VolumeStandby;
  /** `gone`: removed, or now the home. `leaving`: drained without `--leave-volumes`, or excluded by constraints. `unable`: the tasks could not start there. */
  readonly node: 'fit' | 'unable' | 'leaving' | 'gone';
};

export type Selection = {
  readonly dropped: readonly VolumeStandby[];
  /** The standbys that get copies. */
  readonly served: readonly VolumeStandby[];
  /** Whether another standby is needed. */
  readonly isShort: boolean;
  /** Whether there are enough standbys, but a node on which the tasks can start should replace one. */
  readonly isReplacing: boolean;
};

const hasCopy = ({ directory }: VolumeStandby): boolean => directory !== '';

/** A complete copy is dropped only once enough better standbys have one. */
export function selectStandbys(
  all: readonly StandbyFacts[],
  count: number,
  nowMs: number,
): Selection {
  const isSound = ({ standby: { failingSince }, node }: StandbyFacts): boolean =>
    node !== 'leaving' &&
    (failingSince === undefined || nowMs - millisOf(failingSince) < REPLACE_AFTER_MS);
  const present = all
    .filter(({ node }) => node !== 'gone')
    .toSorted((a, b) => newestCopyFirst(a.standby, b.standby));
  const best = present
    .filter(isSound)
    .toSorted((a, b) => Number(a.node === 'unable') - Number(b.node === 'unable'))
    .slice(0, count);
  const sound = best.map(({ standby }) => standby);
  const isShort = sound.length < count;
  const isCovered = !isShort && sound.every(hasCopy);
  const kept = present.filter(
    ({ standby }) => sound.includes(standby) || isShort || (!isCovered && hasCopy(standby)),
  );
  // Its copy stays current until its replacement has one.
  const isServed = (each: StandbyFacts): boolean =>
    best.includes(each) || (each.node === 'unable' && isSound(each));
  return {
    dropped: all.filter((each) => !kept.includes(each)).map(({ standby }) => standby),
    served: kept
      .filter((each) => (isShort ? each.node !== 'leaving' : isServed(each)))
      .map(({ standby }) => standby),
    isShort,
    isReplacing: !isShort && best.some(({ node }) => node === 'unable'),
  };
}

/** @param changedMs when the settings or the standby's node last changed, which may have removed the cause of a failure */
export function dueAtMs(
  { triedAt, failingSince }: VolumeStandby,
  everyMs: number,
  changedMs = 0,
): number {
  const triedMs = hostDate(triedAt).getTime();
  if (triedAt === undefined || (failingSince && changedMs > triedMs)) return 0;
  return triedMs + (failingSince === undefined ? everyMs : Math.min(everyMs, RETRY_MS));
}
