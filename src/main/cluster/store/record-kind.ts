/**
 * Skein's own stored objects. They are SwarmKit `Resource` objects with a typed payload, because
 * Docker managers and older versions of Skein keep those intact and would drop a new object kind.
 */
import { WeakCache } from '../../../shared/kit/weak-cache.ts';
import { Extension, Resource } from '../../../shared/wire/gen/objects.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import { type Change, StoreError, type Transaction } from './transaction.ts';
import type { IndexNames, View } from './view.ts';

const PREFIX = 'com.skein.';

/** Whether resources of this kind are Skein's own, which clients may read but not write. */
export const isReservedKind = (kind: string): boolean => kind.toLowerCase().startsWith(PREFIX);

export type Stored<T> = { readonly id: string; readonly value: T };

export class RecordKind<T> {
  readonly #kind: string;
  readonly #codec: Codec<T>;
  readonly #keyOf: (value: T) => string;
  readonly #decoded = new WeakCache<Resource, Stored<T>>();

  /** @param keyOf what `find` looks records up by: case-sensitive, and not necessarily unique */
  constructor(name: string, codec: Codec<T>, keyOf: (value: T) => string) {
    this.#kind = `${PREFIX}${name}`;
    this.#codec = codec;
    this.#keyOf = keyOf;
  }

  get(view: View, id: string): Stored<T> | undefined {
    const resource = view.resources.get(id);
    return resource?.kind === this.#kind ? this.#decode(resource) : undefined;
  }

  /** The records with this key, ordered by id so that every manager sees the same order. */
  find(view: View, key: string): Stored<T>[] {
    const resources = view.resources.byCustom(this.#kind, key);
    if (resources.length === 0) return [];
    return resources
      .filter(({ kind }) => kind === this.#kind)
      .map((resource) => this.#decode(resource))
      .filter(({ value }) => this.#keyOf(value) === key)
      .toSorted((a, b) => (a.id < b.id ? -1 : 1));
  }

  all(view: View): Stored<T>[] {
    return this.indexed(view, 'kind', this.#kind);
  }

  /** The records of this kind that have the key in an index of the store. */
  indexed(view: View, index: IndexNames['resource'], key: string): Stored<T>[] {
    return view.resources.find(index, key).map((resource) => this.#decode(resource));
  }

  /** The records of this kind among resources that a client has listed. */
  among(resources: readonly Resource[]): T[] {
    return resources
      .filter(({ kind }) => kind === this.#kind)
      .map((resource) => this.#decode(resource).value);
  }

  /** The record that a committed change is about, if it is of this kind. */
  of(change: Change): Stored<T> | undefined {
    const isOwn = change.kind === 'resource' && change.object.kind === this.#kind;
    return isOwn ? this.#decode(change.object) : undefined;
  }

  create(tx: Transaction, id: string, value: T): void {
    const kind = this.#kind;
    if (tx.extensions.byName(kind) === undefined) {
      tx.extensions.create(Extension.create({ id: kind, annotations: { name: kind } }));
    }
    tx.resources.create(Resource.create({ id, kind, ...this.#content(id, value) }));
  }

  /** @throws StoreError NOT_EXIST */
  update(tx: Transaction, id: string, value: T): void {
    const resource = tx.resources.get(id);
    if (resource?.kind !== this.#kind) throw new StoreError('NOT_EXIST', 'object does not exist');
    tx.resources.update({ ...resource, ...this.#content(id, value) });
  }

  remove(tx: Transaction, id: string): void {
    if (tx.resources.get(id)?.kind === this.#kind) tx.resources.remove(id);
  }

  /** Resource names are unique across kinds and ignore case, so the key is an index entry. */
  #content(id: string, value: T): Pick<Resource, 'annotations' | 'payload'> {
    const indices = [{ key: this.#kind, val: this.#keyOf(value) }];
    return {
      annotations: { name: `${this.#kind}.${id}`, labels: {}, indices },
      payload: { typeUrl: this.#codec.name, value: this.#codec.encode(value) },
    };
  }

  #decode(resource: Resource): Stored<T> {
    const known = this.#decoded.get(resource);
    if (known !== undefined) return known;
    const value = this.#codec.decode(resource.payload?.value ?? new Uint8Array());
    const stored = { id: resource.id, value };
    this.#decoded.set(resource, stored);
    return stored;
  }
}
