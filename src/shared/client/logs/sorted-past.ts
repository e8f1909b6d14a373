/** Sorts the past lines of the log broker, which sends each task's log separately. */
import { SilenceError, within } from '../../kit/async-streams.ts';

/** Longer logs are sorted in parts of this size. */
const SORTED_BYTES_MAX = 64 << 20;
/** The broker does not mark the end of the past. While following, it is taken to end after a pause, or in any case soon. */
const PAST = { pauseMs: 300, longestMs: 2000 } as const;

/** Holds the lines that wait to be sorted. */
export type HeldLines<In, Out> = {
  /** Returns the bytes that the line counts as. */
  add(line: In): number;
  /** Removes all lines. Read the result to its end before the next `add`. */
  take(order: 'time' | 'arrival'): Iterable<Out>;
};

/** Holds lines as they are, and returns them in one array. */
export function heldInArray<T>(
  compare: (a: T, b: T) => number,
  bytesOf: (line: T) => number,
): HeldLines<T, readonly T[]> {
  const lines: T[] = [];
  return {
    add: (line) => (lines.push(line), bytesOf(line)),
    take: (order) => [order === 'time' ? lines.splice(0).toSorted(compare) : lines.splice(0)],
  };
}

/** Yields the past sorted, and later lines as they arrive. What was read before an error is yielded before the error is thrown. */
export async function* sortedPast<In, Out>(
  source: AsyncIterable<readonly In[]>,
  held: HeldLines<In, Out>,
  { follow }: { readonly follow: boolean },
): AsyncGenerator<Out> {
  const batches = source[Symbol.asyncIterator]();
  let heldBytes = 0;
  function* hold(lines: readonly In[]): Generator<Out> {
    for (const line of lines) {
      heldBytes += held.add(line);
      if (heldBytes <= SORTED_BYTES_MAX) continue;
      yield* held.take('time');
      heldBytes = 0;
    }
  }
  let endMs: number | undefined;
  let next = batches.next();
  try {
    while (performance.now() < (endMs ?? Infinity)) {
      const batch = await (endMs === undefined ? next : within(PAST.pauseMs, next));
      if (batch.done === true) break;
      if (follow) endMs ??= performance.now() + PAST.longestMs;
      yield* hold(batch.value);
      next = batches.next();
    }
  } catch (error) {
    if (!follow || !(error instanceof SilenceError)) {
      yield* held.take('time');
      throw error;
    }
  }
  // It may fail while the caller is busy with the past; the loop below throws that.
  next.catch(() => undefined);
  yield* held.take('time');
  for (let batch = await next; batch.done !== true; batch = await batches.next()) {
    for (const line of batch.value) held.add(line);
    yield* held.take('arrival');
  }
}
