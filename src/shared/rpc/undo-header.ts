/**
 * The header that makes an `UpdateService` the automatic rollback of a failed update. `RollbackService` cannot do that,
 * because an undo may restore another spec than the previous one. Managers that do not know it store an ordinary update.
 */

export const UNDO_HEADER = 'skein-undo';

type Header = (name: string) => readonly string[];

/** For the metadata of a call. @param cause empty if the failed tasks show it */
export const undoHeaders = (cause: string | undefined): Readonly<Record<string, string>> =>
  cause === undefined ? {} : { [UNDO_HEADER]: String(new URLSearchParams({ cause })) };

/** Undefined if the call is no undo. */
export const undoCauseOf = (header: Header): string | undefined =>
  new URLSearchParams(header(UNDO_HEADER)[0]).get('cause') ?? undefined;
