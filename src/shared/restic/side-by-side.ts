/** Each run of restic spends about half a second of one core, and 60 MiB, on deriving its key. */
const RUNS_MAX = 2;

/**
 * Maps items whose runs of restic are independent, two at a time, and keeps their order.
 * After a failure it starts no further run, and throws once the others have ended.
 */
export async function sideBySide<T, R>(
  items: readonly T[],
  run: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  const errors: unknown[] = [];
  const waiting = items.entries();
  async function work(): Promise<void> {
    for (const [index, item] of waiting) {
      if (errors.length > 0) return;
      try {
        results[index] = await run(item);
      } catch (error) {
        errors.push(error);
      }
    }
  }
  await Promise.all(Array.from({ length: RUNS_MAX }, work));
  if (errors.length > 0) throw errors[0];
  return results;
}
