/** Values that are handed out once, under a random key, for a limited time. */
import { randomBytes } from 'node:crypto';
import { keepAlive } from '../keep-alive.ts';

type Entry<T> = {
  readonly value: T;
  readonly owner: string;
  readonly timer: NodeJS.Timeout;
  readonly hold: Disposable;
};

export class SingleUse<T> {
  readonly #entries = new Map<string, Entry<T>>();
  readonly #lifetimeMs: number;
  readonly #perOwnerMax: number;

  constructor(lifetimeMs: number, perOwnerMax: number) {
    this.#lifetimeMs = lifetimeMs;
    this.#perOwnerMax = perOwnerMax;
  }

  /** An owner's oldest value makes room for a new one. */
  add(owner: string, value: T): string {
    const own = [...this.#entries].filter(([, entry]) => entry.owner === owner);
    for (const [key] of own.slice(0, Math.max(0, own.length + 1 - this.#perOwnerMax)))
      this.take(key);
    const key = randomBytes(32).toString('hex');
    const timer = setTimeout(() => this.take(key), this.#lifetimeMs).unref();
    this.#entries.set(key, { value, owner, timer, hold: keepAlive() });
    return key;
  }

  /** With `owner`, the values of others are not found. */
  take(key: string, owner?: string): T | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined || (owner !== undefined && entry.owner !== owner)) return undefined;
    clearTimeout(entry.timer);
    entry.hold[Symbol.dispose]();
    this.#entries.delete(key);
    return entry.value;
  }
}
