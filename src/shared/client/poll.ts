/** Polling on the client's clock, which simulations replace. */
import type { Clock } from './cluster.ts';

const PERIOD_MS = 250;

/** The first result that is final, or the last one within the limit. */
export async function poll<T>(
  { clock }: { readonly clock: Clock },
  limitMs: number,
  read: () => Promise<T>,
  isFinal: (result: T) => boolean,
): Promise<T> {
  const endMs = clock.nowMs() + limitMs;
  for (;;) {
    const result = await read();
    if (isFinal(result) || clock.nowMs() >= endMs) return result;
    await clock.sleep(PERIOD_MS);
  }
}
