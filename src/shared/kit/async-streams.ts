/** Timeouts for promises, and combinators for async iterables. The caller ends their sources with an abort signal. */

export class SilenceError extends Error {
  override readonly name = 'SilenceError';
}

/** The promise's value. @throws `lateError()` when it takes longer than `ms` */
export async function within<T>(
  ms: number,
  promise: Promise<T>,
  lateError: () => Error = () => new SilenceError(),
): Promise<T> {
  const late = Promise.withResolvers<never>();
  // A process that was busy itself first reads what has arrived meanwhile.
  const timer = setTimeout(() => setImmediate(() => late.reject(lateError())), ms);
  try {
    return await Promise.race([promise, late.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** The promise's value, or undefined after `ms`. The work behind it continues. */
export async function atMost<T>(ms: number, promise: Promise<T>): Promise<T | undefined> {
  const late = Promise.withResolvers<undefined>();
  const timer = setTimeout(() => late.resolve(undefined), ms);
  try {
    return await Promise.race([promise, late.promise]);
  } finally {
    clearTimeout(timer);
  }
}

/** The items of all sources as they arrive. No source is read more than one item ahead. */
export async function* interleave<T>(sources: readonly AsyncIterable<T>[]): AsyncGenerator<T> {
  type Arrival = { readonly from: AsyncIterator<T>; readonly next: Promise<IteratorResult<T>> };
  const arrivals: Arrival[] = [];
  let arrived = Promise.withResolvers<void>();
  const pull = (from: AsyncIterator<T>): void => {
    const next = from.next();
    const settled = (): void => {
      arrivals.push({ from, next });
      arrived.resolve();
    };
    next.then(settled, settled);
  };
  for (const source of sources) pull(source[Symbol.asyncIterator]());
  for (let open = sources.length; open > 0;) {
    const arrival = arrivals.shift();
    if (arrival === undefined) {
      arrived = Promise.withResolvers();
      await arrived.promise;
      continue;
    }
    const result = await arrival.next;
    if (result.done === true) open -= 1;
    else {
      yield result.value;
      pull(arrival.from);
    }
  }
}

/** Merges sources of sorted batches into sorted batches, holding one batch of each source. */
export async function* mergeSorted<T>(
  sources: readonly AsyncIterable<readonly T[]>[],
  compare: (a: T, b: T) => number,
): AsyncGenerator<T[]> {
  type Head = { readonly from: AsyncIterator<readonly T[]>; readonly items: T[]; readonly last: T };
  const pull = async (from: Head['from']): Promise<Head[]> => {
    for (let next = await from.next(); next.done !== true; next = await from.next()) {
      const last = next.value.at(-1);
      if (last !== undefined) return [{ from, items: [...next.value], last }];
    }
    return [];
  };
  let heads = (await Promise.all(sources.map((each) => pull(each[Symbol.asyncIterator]())))).flat();
  while (heads.length > 0) {
    const least = heads.reduce((a, b) => (compare(b.last, a.last) < 0 ? b : a));
    heads = heads.filter((head) => head !== least);
    const due = heads.flatMap(({ items }) => {
      const later = items.findIndex((item) => compare(item, least.last) > 0);
      return items.splice(0, later < 0 ? items.length : later);
    });
    yield [...least.items, ...due].toSorted(compare);
    heads.push(...(await pull(least.from)));
  }
}
