/** Counts by name: a function, a call site, or the messages or bytes of a call. */
export type Work = Map<string, number>;

export function add(work: Work, name: string, count: number): void {
  work.set(name, (work.get(name) ?? 0) + count);
}
