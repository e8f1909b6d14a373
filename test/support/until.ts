/** Waiting for what has no event: asks again and again, and gives up with words at a deadline. */
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

/** A pause lasts as long as the attempt before it, within these limits: many attempts start a process. */
const PAUSE_MS = { min: 50, max: 500 } as const;
/** In a long wait, costly attempts take only a quarter of the time. */
const SLOWER = { afterAttempts: 8, aboveMs: 100, factor: 3 } as const;
/** A long wait also pauses for a share of the time that has passed: each attempt costs a node CPU time too. */
const BACKOFF = { share: 0.1, maxMs: 250 } as const;

const SCHEDSTAT = '/proc/thread-self/schedstat';

/** A clock that stops while this thread waits for a CPU, so that other tests cannot use up a test's time. */
export function ownTimeMs(): number {
  const waitedNs = existsSync(SCHEDSTAT) ? readFileSync(SCHEDSTAT, 'utf8').split(' ')[1] : 0;
  return Date.now() - Number(waitedNs) / 1e6;
}

/**
 * The first answer of `ask` that is neither `undefined` nor `false`. An error of `ask` counts as "not
 * yet"; the last one is told when time is over.
 *
 * @param what completes the sentence "not in time: …".
 */
export async function until<T>(
  what: string,
  timeoutMs: number,
  ask: () => Promise<T | undefined | false> | T | undefined | false,
): Promise<T> {
  const deadline = ownTimeMs() + timeoutMs;
  const firstMs = performance.now();
  let cause: unknown;
  for (let attempts = 1; ownTimeMs() < deadline; attempts += 1) {
    const startMs = performance.now();
    try {
      const answer = await ask();
      if (answer !== undefined && answer !== false) return answer;
      cause = undefined;
    } catch (error) {
      cause = error;
    }
    const pauseMs = Math.min(Math.max(performance.now() - startMs, PAUSE_MS.min), PAUSE_MS.max);
    const isSlower = attempts > SLOWER.afterAttempts && pauseMs > SLOWER.aboveMs;
    const backoffMs = Math.min(BACKOFF.share * (startMs - firstMs), BACKOFF.maxMs);
    await sleep(Math.max(isSlower ? SLOWER.factor * pauseMs : pauseMs, backoffMs));
  }
  throw new Error(`not in time (${timeoutMs} ms): ${what}`, { cause });
}
