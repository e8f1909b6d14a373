/** Recognizes SQLite databases by their first bytes. */
import { type Claimant, isWithin, possibleDataUses } from './data.ts';

export const SQLITE = 'SQLite format 3\0';
/** The byte of the header that is 2 in WAL mode. */
export const WRITE_VERSION_AT = 18;

export const isSqlite = (data: Uint8Array): boolean =>
  String.fromCodePoint(...data.subarray(0, SQLITE.length)) === SQLITE;

/** Such a database is written beside the file, so its node sees no change until a checkpoint. */
export const isInWalMode = (data: Uint8Array): boolean =>
  isSqlite(data) && data[WRITE_VERSION_AT] === 2;

/** Whether the log of the database at this path is outside all mounts that other containers can have too. */
export const hasPrivateLog = (task: Claimant, target: string): boolean =>
  possibleDataUses(task).every(
    (use) => use.kind === 'anonymous' || !isWithin(`${target}-wal`, use.target),
  );
