/**
 * The header that asks a watch to end after its first change. The manager then keeps no events for the caller to
 * resume from. Managers that do not know it ignore it.
 */

const HEADER = 'skein-watch-once';

/** For the metadata of a call. */
export const WATCH_ONCE = { [HEADER]: 'true' } as const;

export const asksForOneChange = (header: (name: string) => readonly string[]): boolean =>
  header(HEADER)[0] === 'true';
