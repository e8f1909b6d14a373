import { setTimeout as sleep } from 'node:timers/promises';
import { until } from '../../support/until.ts';

export const CONVERGE_MS = 180_000;

/** Asks about once a second until there is an answer. */
export const eventually = <T>(
  what: string,
  ask: () => Promise<T | undefined | false>,
): Promise<T> => until(what, CONVERGE_MS, () => sleep(1000).then(ask));

/** Asks until nothing is wrong or the time is over, and returns what is still wrong. */
export async function remaining(
  ask: () => Promise<readonly string[]>,
  timeoutMs = CONVERGE_MS,
): Promise<readonly string[]> {
  const deadline = Date.now() + timeoutMs;
  for (;;) {
    const wrong = await ask().catch((error: unknown) => [String(error)]);
    if (wrong.length === 0 || Date.now() > deadline) return wrong;
    await sleep(1500);
  }
}
