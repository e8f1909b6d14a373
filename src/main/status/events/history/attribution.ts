/** Joins the calls that managers have recorded to the changes that they caused. */
import { millisOf } from '../../../../shared/model/time.ts';
import type { HistoryEvent } from '../../../../shared/wire/gen/events.ts';

const timeOf = ({ time }: HistoryEvent): number => millisOf(time);

/** The same for a call and for its change. */
function keyOf({ action, objectId, version }: HistoryEvent): string | undefined {
  if (objectId === '' || (action !== 'remove' && version === 0)) return undefined;
  return `${objectId}@${version}`;
}

export class Attribution {
  /** Calls that no change has claimed. */
  readonly #waiting = new Set<HistoryEvent>();
  readonly #byKey = new Map<string, HistoryEvent>();

  add(request: HistoryEvent): void {
    this.#waiting.add(request);
    const key = keyOf(request);
    if (key !== undefined && !this.#byKey.has(key)) this.#byKey.set(key, request);
  }

  /** The change, with who asked for it if that is known. */
  attribute(change: HistoryEvent): HistoryEvent {
    const request = this.#byKey.get(keyOf(change) ?? '');
    if (request === undefined) return change;
    this.take(request);
    // A manager that applies a removal late does not know when it happened.
    const time = change.action === 'remove' ? request.time : change.time;
    return { ...change, by: request.by, call: request.call, time };
  }

  /** Whether no change has claimed the call. From now on none can. */
  take(request: HistoryEvent): boolean {
    const key = keyOf(request) ?? '';
    if (this.#byKey.get(key) === request) this.#byKey.delete(key);
    return this.#waiting.delete(request);
  }
}

/**
 * Changes in commit order with their callers. A call without a change of its own stands between them by its time.
 *
 * @param attribution has all of `requests`
 */
export async function* merged(
  changes: AsyncIterable<readonly HistoryEvent[]>,
  requests: readonly HistoryEvent[],
  attribution: Attribution,
): AsyncGenerator<readonly HistoryEvent[]> {
  const newestFirst = requests.toSorted((a, b) => timeOf(a) - timeOf(b)).toReversed();
  const before = (ms: number): HistoryEvent[] => {
    const due = newestFirst.splice(newestFirst.findLastIndex((each) => timeOf(each) >= ms) + 1);
    return due.toReversed().filter((request) => attribution.take(request));
  };
  // Attribution runs one batch ahead, because the clocks of managers differ.
  let previous: readonly HistoryEvent[] = [];
  for await (const batch of changes) {
    if (batch.length === 0) continue;
    const attributed = batch.map((change) => attribution.attribute(change));
    yield previous.flatMap((change) => [...before(timeOf(change)), change]);
    previous = attributed;
  }
  yield [...previous.flatMap((change) => [...before(timeOf(change)), change]), ...before(Infinity)];
}
