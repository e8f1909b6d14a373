/** Mutual exclusion by name. A cancelled job holds its locks until its programs have ended. */
import { once, setMaxListeners } from 'node:events';

export class Locks {
  readonly #held = new Set<string>();
  readonly #events = new EventTarget();

  constructor() {
    setMaxListeners(0, this.#events);
  }

  isHeld(name: string): boolean {
    return this.#held.has(name);
  }

  /** Takes all the names at once. @throws when the signal aborts */
  async take(names: readonly string[], signal: AbortSignal): Promise<Disposable> {
    while (names.some((name) => this.#held.has(name))) {
      await once(this.#events, 'release', { signal });
    }
    signal.throwIfAborted();
    for (const name of names) this.#held.add(name);
    return {
      [Symbol.dispose]: () => {
        for (const name of names) this.#held.delete(name);
        this.#events.dispatchEvent(new Event('release'));
      },
    };
  }
}
