/**
 * Skein's own stored objects that contain a key or a password. They are internal secrets, which managers of
 * every version keep and never list. Their names have a slash, so users cannot create them.
 */
import { WeakCache } from '../../../shared/kit/weak-cache.ts';
import { Secret } from '../../../shared/wire/gen/objects.ts';
import type { Codec } from '../../../shared/wire/runtime.ts';
import type { Transaction } from './transaction.ts';
import type { View } from './view.ts';

/** A value with the ID of its secret. */
export type Entry<T> = T & { readonly id: string };

/** A secret's name is the kind's prefix and a key. Keys ignore case. A kind with a single object has the empty key. */
export class SecretKind<T> {
  readonly #prefix: string;
  readonly #codec: Codec<T>;
  readonly #decoded = new WeakCache<Secret, T>();

  /** @param name the whole prefix, such as `com.skein.alert/`, or a name below the prefix `parent` */
  constructor(name: string, codec: Codec<T>, parent?: string) {
    this.#prefix = parent === undefined ? name : `${parent}${name}/`;
    this.#codec = codec;
  }

  get(view: View, key = ''): T | undefined {
    return this.#decode(view.secrets.byName(this.#prefix + key));
  }

  byId(view: View, id: string): T | undefined {
    const secret = view.secrets.get(id);
    return secret?.spec.annotations.name.startsWith(this.#prefix) === true
      ? this.#decode(secret)
      : undefined;
  }

  all(view: View): T[] {
    return view.secrets.byNamePrefix(this.#prefix).flatMap((secret) => this.#decode(secret) ?? []);
  }

  entry(view: View, key: string): Entry<T> | undefined {
    return this.#entryOf(view.secrets.byName(this.#prefix + key));
  }

  entries(view: View): Entry<T>[] {
    return view.secrets.byNamePrefix(this.#prefix).flatMap((secret) => this.#entryOf(secret) ?? []);
  }

  /** The secret that would store the value. */
  secretOf(id: string, value: T, key: string): Secret {
    const spec = { annotations: { name: this.#prefix + key }, data: this.#codec.encode(value) };
    return Secret.create({ id, internal: true, spec });
  }

  /** Creates or updates the secret with this key. */
  put(tx: Transaction, newId: () => string, value: T, key = ''): void {
    this.write(tx, tx.secrets.byName(this.#prefix + key)?.id ?? newId(), value, key);
  }

  /** Creates or updates the secret with this ID. */
  write(tx: Transaction, id: string, value: T, key: string): void {
    const secret = this.secretOf(id, value, key);
    const old = tx.secrets.get(id);
    if (old === undefined) tx.secrets.create(secret);
    else tx.secrets.update({ ...secret, meta: old.meta });
  }

  remove(tx: Transaction, key: string): void {
    const secret = tx.secrets.byName(this.#prefix + key);
    if (secret !== undefined) tx.secrets.remove(secret.id);
  }

  #entryOf(secret: Secret | undefined): Entry<T> | undefined {
    const value = this.#decode(secret);
    return secret === undefined || value === undefined ? undefined : { ...value, id: secret.id };
  }

  #decode(secret: Secret | undefined): T | undefined {
    if (secret?.internal !== true) return undefined;
    const known = this.#decoded.get(secret);
    if (known !== undefined) return known;
    const value = this.#codec.decode(secret.spec.data);
    this.#decoded.set(secret, value);
    return value;
  }
}
