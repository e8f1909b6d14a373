/** Overlaps calls that carry data, so that a distant manager does not cost a round trip for each (FLOW5). */

/** The parts of sent files have 256 KiB on average, and each waits for raft too. */
export const OVERLAP_MAX = 16;
/** After a slower call they go one at a time again: on a slow link, they would only delay the cluster's other writes. */
const PROMPT_MS = 1000;

/**
 * Runs the items in order. Neighbours that `mayOverlap` run together, and any other runs alone.
 * After a failure it starts no more, and throws the first error once the running ones have ended.
 */
export async function runOverlapping<T>(
  items: readonly T[],
  mayOverlap: (item: T) => boolean,
  run: (item: T) => Promise<void>,
): Promise<void> {
  const running = new Set<Promise<void>>();
  const errors: unknown[] = [];
  let limit = 1;
  const attempt = async (item: T): Promise<void> => {
    const startMs = performance.now();
    await run(item).catch((error: unknown) => errors.push(error));
    const isPrompt = mayOverlap(item) && performance.now() - startMs < PROMPT_MS;
    limit = isPrompt ? Math.min(2 * limit, OVERLAP_MAX) : 1;
  };
  for (const item of items) {
    const hasRoom = (): boolean => running.size < (mayOverlap(item) ? limit : 1);
    while (!hasRoom()) await Promise.race(running);
    if (errors.length > 0) break;
    const call = attempt(item).finally(() => running.delete(call));
    running.add(call);
    if (!mayOverlap(item)) await call;
  }
  await Promise.all(running);
  if (errors.length > 0) throw errors[0];
}
