/**
 * One table of whole objects: the committed set, the overlay of proposed changes, and the writes
 * that move objects from the overlay to the committed set.
 *
 * For each ID with pending writes, the overlay has the head's object or records its removal. A
 * lookup on the head returns the committed matches without those IDs, plus the overlay's matches.
 */
import assert from 'node:assert/strict';
import { freeBuffer } from '../../../shared/kit/free-buffer.ts';
import type { Writer } from '../../../shared/wire/runtime.ts';
import { peekId } from './entry-codec.ts';
import { Entry, IndexedSet } from './indexed-set.ts';
import { refusal } from './refusals.ts';
import type { Stored, TableSchema } from './schema.ts';
import type { Change } from './transaction.ts';
import { nextVersion, type Action, type PendingWrite, type WriteContext } from './writes.ts';

/** The result of an ID's latest pending write; `entry` is undefined after a removal. */
type Pending<T extends Stored> = { readonly entry: Entry<T> | undefined };

type Shown<T extends Stored> = Pick<Entry<T>, 'shown'>;

export class ObjectCore<T extends Stored> {
  readonly schema: TableSchema<T>;
  readonly committed: IndexedSet<T>;
  readonly #overlay: IndexedSet<T>;
  /** Every id with pending writes. */
  readonly #pending = new Map<string, Pending<T>>();
  readonly #freeze: (object: T) => T;
  readonly #encode: (object: T) => Uint8Array;
  #headSize = 0;
  #headEdition: object = {};

  /** `freeze` is applied to every object before it is stored; tests use it. */
  constructor(schema: TableSchema<T>, freeze: (object: T) => T) {
    this.schema = schema;
    this.committed = new IndexedSet(schema);
    this.#overlay = new IndexedSet(schema);
    this.#freeze = freeze;
    this.#encode = (object) => schema.codec.encode(object);
  }

  get headSize(): number {
    return this.#headSize;
  }

  /** A token whose identity changes whenever the head does. */
  get headEdition(): object {
    return this.#headEdition;
  }

  headGet(id: string): Entry<T> | undefined {
    const pending = this.#pending.size === 0 ? undefined : this.#pending.get(id);
    return pending === undefined ? this.committed.get(id) : pending.entry;
  }

  /** Runs a lookup on the head, by merging its results from both sets. */
  *head(lookUp: (set: IndexedSet<T>) => Iterable<Entry<T>>): Generator<Entry<T>> {
    if (this.#pending.size === 0) {
      yield* lookUp(this.committed);
      return;
    }
    for (const entry of lookUp(this.committed)) if (!this.#pending.has(entry.id)) yield entry;
    yield* lookUp(this.#overlay);
  }

  create(object: T, context: WriteContext): void {
    assert(object.id !== '', `a ${this.schema.kind} has no ID`);
    this.#checkName(object);
    if (this.headGet(object.id) !== undefined) throw refusal('EXISTS');
    const meta = {
      version: { index: context.version },
      createdAt: context.now,
      updatedAt: context.now,
    };
    context.add(this.#write('create', this.#entry({ ...object, meta })));
  }

  update(object: T, context: WriteContext): void {
    if (this.schema.recheckName !== false) this.#checkName(object);
    const stored = this.headGet(object.id);
    if (stored === undefined) throw refusal('NOT_EXIST');
    const { version, createdAt } = stored.object.meta;
    if (object.meta.version.index !== version.index) throw refusal('OUT_OF_SEQUENCE');
    const index = nextVersion(context, version.index);
    const meta = { version: { index }, createdAt, updatedAt: context.now };
    context.add(this.#write('update', this.#entry({ ...object, meta })));
  }

  remove(id: string, context: WriteContext): void {
    const stored = this.headGet(id);
    if (stored === undefined) throw refusal('NOT_EXIST');
    context.add(this.#write('remove', stored));
  }

  /**
   * Applies a change from another manager, without validation and with its meta unchanged.
   * Undefined if there was nothing to remove.
   * @throws WireError
   */
  apply(action: Action, bytes: Uint8Array): Change | undefined {
    const object = this.schema.codec.decode(bytes);
    assert(this.#pending.size === 0, 'received a remote change while local changes were in flight');
    const old = this.committed.get(object.id);
    if (action === 'remove' && old === undefined) return undefined;
    this.#headEdition = {};
    if (old !== undefined) this.committed.remove(old);
    if (action === 'remove') {
      this.#headSize -= 1;
      return this.#change('remove', old, undefined);
    }
    const entry = this.#entry(object);
    this.committed.add(entry);
    if (old === undefined) this.#headSize += 1;
    return this.#change(old === undefined ? 'create' : 'update', entry, old);
  }

  /** Loads a snapshot's object, reusing the entry of `former` if it is equal. @throws WireError */
  load(bytes: Uint8Array, former: ObjectCore<T>): void {
    const known = former.committed.get(peekId(bytes));
    const isSame = known !== undefined && Buffer.compare(known.bytes, bytes) === 0;
    const entry = isSame ? known : this.#entry(this.schema.codec.decode(bytes));
    const twice = this.committed.get(entry.id);
    if (twice !== undefined) this.committed.remove(twice);
    this.committed.add(entry);
    this.#headSize = this.committed.size;
    this.#headEdition = {};
  }

  /** Diffs against `former`. Yields a change, or undefined, for each object of both tables. */
  *changesSince(former: ObjectCore<T>): Generator<Change | undefined, void> {
    for (const entry of this.committed.values()) {
      const old = former.committed.get(entry.id);
      const action = old === undefined ? 'create' : 'update';
      yield old === entry ? undefined : this.#change(action, entry, old);
    }
    for (const entry of former.committed.values()) {
      const isGone = this.committed.get(entry.id) === undefined;
      yield isGone ? this.#change('remove', entry, undefined) : undefined;
    }
  }

  /** Changes what readers get for a committed object, without a write. Undefined if that is the same as before. */
  show(id: string, shownFor: (object: T) => T): Change | undefined {
    const entry = this.committed.get(id);
    if (entry === undefined) return undefined;
    const before = { shown: entry.shown };
    const shown = this.#freeze(shownFor(entry.object));
    if (shown === before.shown) return undefined;
    this.committed.show(entry, shown);
    this.#headEdition = {};
    return this.#change('update', entry, before);
  }

  /** Discards all proposed changes. */
  dropOverlay(): void {
    if (this.#pending.size > 0) this.#headEdition = {};
    this.#pending.clear();
    this.#overlay.clear();
    this.#headSize = this.committed.size;
  }

  #entry(object: T): Entry<T> {
    return new Entry(this.#freeze(object), this.#encode);
  }

  #checkName(object: T): void {
    if (!this.schema.uniqueName) return;
    const name = this.schema.name(object)?.toLowerCase();
    if (name === undefined) return;
    for (const entry of this.head((set) => set.byName(name))) {
      if (entry.id !== object.id) throw refusal('NAME_CONFLICT');
    }
  }

  #write(action: Action, entry: Entry<T>): PendingWrite {
    const { id } = entry;
    const before = this.#pending.get(id);
    const next: Pending<T> = { entry: action === 'remove' ? undefined : entry };
    const growth = action === 'create' ? 1 : action === 'remove' ? -1 : 0;
    this.#setPending(id, next);
    this.#headSize += growth;
    const bytes = entry.bytes;
    return {
      kind: this.schema.kind,
      action,
      bytesMax: bytes.length,
      encode: (writer: Writer) => writer.raw(bytes),
      undo: () => {
        this.#setPending(id, before);
        this.#headSize -= growth;
      },
      commit: () => {
        freeBuffer(bytes); // the entry does not keep a large encoding
        return this.#commit(action, entry, next);
      },
      settle: () => undefined,
      drop: () => undefined,
    };
  }

  #setPending(id: string, next: Pending<T> | undefined): void {
    this.#headEdition = {};
    const last = this.#pending.get(id)?.entry;
    if (last !== undefined) this.#overlay.remove(last);
    if (next === undefined) this.#pending.delete(id);
    else this.#pending.set(id, next);
    if (next?.entry !== undefined) this.#overlay.add(next.entry);
  }

  #commit(action: Action, entry: Entry<T>, next: Pending<T>): Change {
    const { id } = entry;
    const old = this.committed.get(id);
    assert((old === undefined) === (action === 'create'), `${action} of ${id} out of order`);
    if (old !== undefined) this.committed.remove(old);
    if (next.entry !== undefined) this.committed.add(next.entry);
    if (this.#pending.get(id) === next) this.#setPending(id, undefined);
    return this.#change(action, entry, old);
  }

  #change(action: Action, entry: Shown<T> | undefined, old: Shown<T> | undefined): Change {
    const change =
      action === 'update'
        ? { kind: this.schema.kind, action, object: entry?.shown, old: old?.shown }
        : { kind: this.schema.kind, action, object: entry?.shown };
    // oxlint-disable-next-line typescript/no-unsafe-type-assertion -- kind and T come from one schema
    return change as unknown as Change;
  }
}
