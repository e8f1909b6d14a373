/**
 * A set of objects, indexed by ID, name, their prefixes, custom entries and the table's declared
 * indices. One set holds the committed objects, and a second, small one the proposed ones.
 */
import assert from 'node:assert/strict';
import { PrefixMap } from './prefix-map.ts';
import type { Stored, TableSchema } from './schema.ts';

/** A larger encoding is mostly the data of a secret or config. It is quick to make, and would double their memory. */
const CACHED_BYTES_MAX = 4096;

/** A stored object with its lazily cached encoding. */
export class Entry<T extends Stored> {
  readonly object: T;
  /** What readers get: `object`, except for the nodes of `awaited-nodes.ts`. It has the same index keys. */
  shown: T;
  readonly #encode: (object: T) => Uint8Array;
  #bytes: Uint8Array | undefined;

  constructor(object: T, encode: (object: T) => Uint8Array) {
    this.object = object;
    this.shown = object;
    this.#encode = encode;
  }

  get id(): string {
    return this.object.id;
  }

  /** The object's protobuf bytes, which must not be modified. */
  get bytes(): Uint8Array {
    const bytes = this.#bytes ?? this.#encode(this.object);
    if (bytes.length <= CACHED_BYTES_MAX) this.#bytes = bytes;
    return bytes;
  }
}

const NOTHING: ReadonlySet<never> = new Set<never>();

export class IndexedSet<T extends Stored> {
  readonly #schema: TableSchema<T>;
  readonly #byId = new PrefixMap<Entry<T>>();
  readonly #byName = new PrefixMap<Set<Entry<T>>>();
  readonly #byCustom = new Map<string, Map<string, Set<Entry<T>>>>();
  readonly #byIndex: ReadonlyMap<string, Map<string, Set<Entry<T>>>>;
  #edition: object = {};

  constructor(schema: TableSchema<T>) {
    this.#schema = schema;
    this.#byIndex = new Map(
      Object.keys(schema.indices).map((name) => [name, new Map<string, Set<Entry<T>>>()]),
    );
  }

  get size(): number {
    return this.#byId.size;
  }

  /** A token whose identity changes whenever the set does. */
  get edition(): object {
    return this.#edition;
  }

  show(entry: Entry<T>, shown: T): void {
    entry.shown = shown;
    this.#edition = {};
  }

  get(id: string): Entry<T> | undefined {
    return this.#byId.get(id);
  }

  /** `name` in lower case. */
  byName(name: string): ReadonlySet<Entry<T>> {
    return this.#byName.get(name) ?? NOTHING;
  }

  byCustom(key: string, value: string): ReadonlySet<Entry<T>> {
    return this.#byCustom.get(key)?.get(value) ?? NOTHING;
  }

  find(index: string, key: string): ReadonlySet<Entry<T>> {
    const keys = this.#byIndex.get(index);
    assert(keys !== undefined, `table ${this.#schema.kind} has no index ${index}`);
    const caseless = this.#schema.indices[index]?.caseless === true;
    return keys.get(caseless ? key.toLowerCase() : key) ?? NOTHING;
  }

  byIdPrefix(prefix: string): Iterable<Entry<T>> {
    return this.#byId.withPrefix(prefix);
  }

  /** `prefix` in lower case. */
  *byNamePrefix(prefix: string): Generator<Entry<T>> {
    for (const entries of this.#byName.withPrefix(prefix)) yield* entries;
  }

  values(): Iterable<Entry<T>> {
    return this.#byId.values();
  }

  add(entry: Entry<T>): void {
    const { object } = entry;
    assert(this.#byId.get(object.id) === undefined, `${object.id} is in the set`);
    this.#edition = {};
    this.#byId.set(object.id, entry);
    const name = this.#schema.name(object)?.toLowerCase();
    if (name !== undefined) addTo(this.#byName, name, entry);
    for (const { key, val } of this.#schema.custom(object)) {
      const values = this.#byCustom.getOrInsertComputed(key, () => new Map());
      addTo(values, val, entry);
    }
    for (const [index, keys] of this.#byIndex) {
      for (const key of this.#keysOf(index, object)) addTo(keys, key, entry);
    }
  }

  remove(entry: Entry<T>): void {
    const { object } = entry;
    assert(this.#byId.get(object.id) === entry, `${object.id} is not in the set`);
    this.#edition = {};
    this.#byId.delete(object.id);
    const name = this.#schema.name(object)?.toLowerCase();
    if (name !== undefined) removeFrom(this.#byName, name, entry);
    for (const { key, val } of this.#schema.custom(object)) {
      const values = this.#byCustom.get(key);
      if (values === undefined) continue;
      removeFrom(values, val, entry);
      if (values.size === 0) this.#byCustom.delete(key);
    }
    for (const [index, keys] of this.#byIndex) {
      for (const key of this.#keysOf(index, object)) removeFrom(keys, key, entry);
    }
  }

  clear(): void {
    this.#edition = {};
    this.#byId.clear();
    this.#byName.clear();
    this.#byCustom.clear();
    for (const keys of this.#byIndex.values()) keys.clear();
  }

  #keysOf(index: string, object: T): readonly string[] {
    return this.#schema.indices[index]?.keys(object) ?? [];
  }
}

type SetMap<V> = {
  get(key: string): Set<V> | undefined;
  set(key: string, values: Set<V>): unknown;
  delete(key: string): boolean;
};

function addTo<V>(map: SetMap<V>, key: string, value: V): void {
  const values = map.get(key);
  if (values === undefined) map.set(key, new Set([value]));
  else values.add(value);
}

/** An object may have a key twice (two references to a secret), so a second removal is a no-op. */
function removeFrom<V>(map: SetMap<V>, key: string, value: V): void {
  const values = map.get(key);
  if (values?.delete(value) === true && values.size === 0) map.delete(key);
}
