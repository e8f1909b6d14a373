/** The maps in which state is derived from the leader's tables at a cost that follows the change. Pure. */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';

/** By key: the value before the first change since the reader last cleared this map; undefined for a new key. */
export type Earlier<V> = Map<string, V | undefined>;

/** A map that records its changes for each of its readers. */
export class WatchedMap<V> {
  readonly #values = new Map<string, V>();
  readonly #readers: Earlier<V>[] = [];

  get values(): ReadonlyMap<string, V> {
    return this.#values;
  }

  /** Undefined deletes the key. An equal value is no change. */
  set(key: string, value: V | undefined): void {
    const old = this.#values.get(key);
    for (const earlier of deepEqual(old, value) ? [] : this.#readers) {
      if (!earlier.has(key)) earlier.set(key, old);
      // So that a reader that never catches up holds no more keys than the map has had at one time.
      else if (value === undefined && earlier.get(key) === undefined) earlier.delete(key);
    }
    if (value === undefined) this.#values.delete(key);
    else this.#values.set(key, value);
  }

  watch(): Earlier<V> {
    const earlier: Earlier<V> = new Map();
    this.#readers.push(earlier);
    return earlier;
  }

  /** Makes the reader's changes those from `known` to the present values. */
  rewind(earlier: Earlier<V>, known: ReadonlyMap<string, V>): void {
    earlier.clear();
    for (const [key, value] of known)
      if (!deepEqual(value, this.#values.get(key))) earlier.set(key, value);
    for (const key of this.#values.keys()) if (!known.has(key)) earlier.set(key, undefined);
  }
}

/** For keys that usually have one value, such as addresses, which have two while they are being reused. */
export class Claims<V> {
  readonly #values = new Map<string, readonly V[]>();
  readonly #isSame: (a: V, b: V) => boolean;

  constructor(isSame: (a: V, b: V) => boolean = Object.is) {
    this.#isSame = isSame;
  }

  get(key: string): readonly V[] {
    return this.#values.get(key) ?? [];
  }

  best(key: string, isPreferred: (a: V, b: V) => boolean): V | undefined {
    const values = this.get(key);
    return values.length > 1 ? values.reduce((a, b) => (isPreferred(a, b) ? a : b)) : values[0];
  }

  set(key: string, value: V, isPresent: boolean): void {
    const others = this.get(key).filter((one) => !this.#isSame(one, value));
    const values = isPresent ? others.concat([value]) : others;
    if (values.length > 0) this.#values.set(key, values);
    else this.#values.delete(key);
  }
}
