/** Learns which segments of paths are slugs, from the many different values with which they work (EDG91). */

const PATTERNS_MAX = 500;
/** A pattern's paths that have worked and are not requested regularly: how many it needs, and how many are counted. */
const VARIETY = { min: 8, max: 64 } as const;
/** A few paths that have never worked are no outage of their siblings. */
const FAILED = { ignored: 2, ignoredAtTop: 5, remembered: 16 } as const;

type Pattern = { variety: number; failed: readonly string[] };

/** Scanners try every word and file at the top level, so only words with hyphens are slugs there. */
const TOP_SLUG = /^(\w+ \/)\w+-[\w-]+(\/|\.html)?$/;

export const topPatternOf = (name: string): string | undefined =>
  TOP_SLUG.test(name) ? name.replace(TOP_SLUG, '$1*-*$2') : undefined;

/** The name with one segment replaced, the last one first. */
function patternsOf(name: string): string[] {
  const top = topPatternOf(name);
  if (top !== undefined) return [top];
  const segments = name.split('/');
  return segments
    .flatMap((each, at) =>
      at < 2 || each === '*' || each === '' ? [] : segments.with(at, '*').join('/'),
    )
    .toReversed();
}

export class PathPatterns {
  /** The least recently used first. */
  readonly #patterns = new Map<string, Pattern>();

  /** Notes the first success of a name. Returns the patterns for which it counts. */
  succeeded(name: string): string[] {
    return patternsOf(name).filter((key) => {
      const variety = Math.min(VARIETY.max, (this.#patterns.get(key)?.variety ?? 0) + 1);
      this.#put(key, { variety, failed: [] });
      return variety >= VARIETY.min;
    });
  }

  /** Notes that a name is requested regularly, as the fixed paths of an API are. */
  repeated(name: string): void {
    for (const pattern of patternsOf(name).flatMap((key) => this.#patterns.get(key) ?? []))
      pattern.variety = Math.max(0, pattern.variety - 1);
  }

  /** Notes a failure of a name that has never worked. Returns the pattern for which it counts, if any. */
  failed(name: string): string | undefined {
    for (const key of patternsOf(name)) {
      const { variety = 0, failed = [] } = this.#patterns.get(key) ?? {};
      if (variety < VARIETY.min) continue;
      if (failed.includes(name)) return undefined;
      this.#put(key, { variety, failed: [name, ...failed].slice(0, FAILED.remembered) });
      const ignored = TOP_SLUG.test(name) ? FAILED.ignoredAtTop : FAILED.ignored;
      return failed.length >= ignored ? key : undefined;
    }
    return undefined;
  }

  /** Sets a pattern's variety, and forgets its failures. */
  reset(key: string, variety = this.#patterns.get(key)?.variety ?? 0): void {
    this.#put(key, { variety, failed: [] });
  }

  /** The most varied first. */
  varieties(): [string, number][] {
    return [...this.#patterns]
      .map(([key, { variety }]): [string, number] => [key, variety])
      .toSorted(([, a], [, b]) => b - a);
  }

  #put(key: string, pattern: Pattern): void {
    this.#patterns.delete(key);
    this.#patterns.set(key, pattern);
    if (this.#patterns.size > PATTERNS_MAX)
      this.#patterns.delete(this.#patterns.keys().next().value ?? '');
  }
}
