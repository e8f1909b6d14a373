/** Quoting for commands that a user may paste into a POSIX shell. */

const SAFE = /^[\w@%+:,./-][\w@%+:,./=-]*$/;

export const shellQuote = (word: string): string =>
  SAFE.test(word) ? word : `'${word.replaceAll("'", String.raw`'\''`)}'`;
