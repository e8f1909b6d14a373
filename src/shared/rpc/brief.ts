/** The header that asks for tasks without most of their spec. Managers that do not know it ignore it. */

const HEADER = 'skein-brief';

/** For the metadata of a call. */
export const BRIEF = { [HEADER]: 'true' } as const;

export const asksForBrief = (header: (name: string) => readonly string[]): boolean =>
  header(HEADER)[0] === 'true';
