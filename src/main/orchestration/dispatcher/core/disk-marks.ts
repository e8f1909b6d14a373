/**
 * Tells a node's current disk from older copies (DSK1).
 *
 * A node shows only a mark that is durable, so its own disk is never behind a record, however stale that is. It
 * advances only after the leader has admitted its last mark, so a refused copy never catches up.
 */
import type { DiskMark, DiskRecord } from '../../../../shared/wire/gen/disks.ts';

/** More than any other disk can be ahead of a stale record. */
const ACCEPTED_LEAD = 1e9;
/** The leader stores every twelfth mark, and keeps the others in memory. */
const STORED_EVERY = 12;

export type Known = Pick<DiskRecord, 'mark' | 'accepted'>;

export const NO_MARK: DiskMark = { count: 0, writer: '' };

const isSame = (a: DiskMark, b: DiskMark | undefined): boolean =>
  a.count === b?.count && a.writer === b.writer;

/** A lost mark proves nothing, so it counts as the same. */
export function compareMark(
  shown: DiskMark,
  { mark = NO_MARK, accepted }: Known,
): 'newer' | 'same' | 'older' {
  if (shown.count > mark.count) return 'newer';
  return shown.count === 0 || isSame(shown, mark) || isSame(shown, accepted) ? 'same' : 'older';
}

export const afterClaim = (known: Known, shown: DiskMark): Known =>
  compareMark(shown, known) === 'newer' ? { mark: shown, accepted: undefined } : known;

export const afterAcceptance = ({ mark = NO_MARK }: Known, accepted: DiskMark): Known => ({
  mark: { count: mark.count + ACCEPTED_LEAD, writer: '' },
  accepted,
});

export const nextCount = ({ mark = NO_MARK }: Known): number => mark.count + 1;

export const mustStore = ({ mark = NO_MARK }: Known, stored: DiskMark = NO_MARK): boolean =>
  mark.writer !== stored.writer || mark.count - stored.count >= STORED_EVERY;
