/** Sorts the past lines of the log broker, which sends each task's log separately. */
import { SilenceError, within } from '../../kit/async-streams.ts';

/** Longer logs are sorted in parts of this size. */
const SORTED_BYTES_MAX = 64 << 20;
/** The broker does not mark the end of the past. While following, it is taken to end after a pause, or in any case soon. */
const PAST = { pauseMs: 300, longestMs: 2000 } as const;

export type SortOptions<T> = {
  readonly compare: (a: T, b: T) => number;
  readonly bytes: (item: T) => number;
  readonly follow: boolean;
};

/** Yields sorted batches. What was read before an error is yielded before the error is thrown. */
export async function* sortedPast<T>(
  source: AsyncIterable<T>,
  { compare, bytes, follow }: SortOptions<T>,
): AsyncGenerator<readonly T[]> {
  const items = source[Symbol.asyncIterator]();
  const held: T[] = [];
  const sorted = (): T[] => held.splice(0).toSorted(compare);
  let heldBytes = 0;
  let endMs: number | undefined;
  let next = items.next();
  try {
    while (performance.now() < (endMs ?? Infinity)) {
      const item = await (endMs === undefined ? next : within(PAST.pauseMs, next));
      if (item.done === true) break;
      if (follow) endMs ??= performance.now() + PAST.longestMs;
      held.push(item.value);
      heldBytes += bytes(item.value);
      if (heldBytes > SORTED_BYTES_MAX) {
        yield sorted();
        heldBytes = 0;
      }
      next = items.next();
    }
  } catch (error) {
    if (!follow || !(error instanceof SilenceError)) {
      yield sorted();
      throw error;
    }
  }
  // It may fail while the caller is busy with the batch; the loop below throws that.
  next.catch(() => undefined);
  yield sorted();
  for (let item = await next; item.done !== true; item = await items.next()) yield [item.value];
}
