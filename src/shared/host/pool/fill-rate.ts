/** Estimates how much a pool's writers will add before its next growth has ended (POOL11). */

/** A growth waits for a busy disk. The pool keeps room for this long at the present rate of writes. */
const LOOKAHEAD = { ms: 10_000, bytesMax: 2 * 2 ** 30 } as const;
/** Writes come in bursts. A pool cannot shrink, so the rate is an average over this time. */
const WINDOW_MS = 2500;

type Sample = { readonly usedBytes: number; readonly atMs: number };

export class FillRate {
  #samples: readonly Sample[] = [];

  /** Records the sample, and returns the bytes to keep room for. */
  expectedAfter(now: Sample): number {
    const start = this.#samples.findLastIndex(({ atMs }) => now.atMs - atMs >= WINDOW_MS);
    this.#samples = [...this.#samples.slice(Math.max(0, start)), now];
    // From every sample, so that a deletion does not hide the writes after it.
    const rates = this.#samples.map(
      ({ usedBytes, atMs }) => (now.usedBytes - usedBytes) / Math.max(WINDOW_MS, now.atMs - atMs),
    );
    return Math.min(LOOKAHEAD.bytesMax, Math.max(...rates) * LOOKAHEAD.ms);
  }
}
