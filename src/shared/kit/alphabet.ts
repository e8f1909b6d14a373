/** The order of names in lists. */

const PLAIN = /^[a-z0-9_.-]*$/;
/** By their codes these characters stand as in a dictionary, but for the underscore, which is its first. */
const keyOf = (name: string): string => name.replaceAll('_', ' ');

/** That of a dictionary. Usual names do without its tables, which take a tenth of a short command to load. */
export function byAlphabet(a: string, b: string): number {
  if (!PLAIN.test(a) || !PLAIN.test(b)) return a.localeCompare(b, 'en');
  if (a === b) return 0;
  return keyOf(a) < keyOf(b) ? -1 : 1;
}
