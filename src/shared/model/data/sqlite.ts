/** Recognizes SQLite databases by their first bytes. */
export const SQLITE = 'SQLite format 3\0';
/** The byte of the header that is 2 in WAL mode. */
export const WRITE_VERSION_AT = 18;

export const isSqlite = (data: Uint8Array): boolean =>
  String.fromCodePoint(...data.subarray(0, SQLITE.length)) === SQLITE;

/** Such a database is written beside the file, so its node sees no change until a checkpoint. */
export const isInWalMode = (data: Uint8Array): boolean =>
  isSqlite(data) && data[WRITE_VERSION_AT] === 2;
