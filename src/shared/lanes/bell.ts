/**
 * A bell lets one thread sleep until another has work for it.
 *
 * The sleeper reads the count, declares what it waits for (`want`), checks the state again, and
 * sleeps on that count. The peer changes the state and then rings, which increments the count only
 * if the sleeper waits for that event. In any interleaving, either the check sees the change or the
 * count has changed, so no wake-up is lost. Ringing a busy thread costs one load instead of a
 * system call.
 *
 * Only one thread sleeps on a bell. Its peer rings it, and it may ring its own.
 */

/** What a sleeper waits for; a bit set. */
export const WANT = { data: 1, space: 2 } as const;

const COUNT = 0;
const WANTED = 1;
const WAKE_UPS = 2;

/** Words of shared memory of one bell; the memory must start as zeros. */
export const BELL_WORDS = 3;

export class Bell {
  readonly #words: Int32Array<SharedArrayBuffer>;

  constructor(words: Int32Array<SharedArrayBuffer>) {
    this.#words = words;
  }

  /** How often a sleeper was woken, modulo 2^32. */
  get wakeUps(): number {
    return Atomics.load(this.#words, WAKE_UPS) >>> 0;
  }

  /** Sleeper: the count to sleep on. Read it before checking any state. */
  ticket(): number {
    return Atomics.load(this.#words, COUNT);
  }

  /** Sleeper: asks to be woken for `wants`. Check the state again afterwards. */
  want(wants: number): void {
    Atomics.or(this.#words, WANTED, wants);
  }

  /** Peer: wakes the sleeper if it wants any of `reasons`. Change the state before this. */
  ring(reasons: number): void {
    if ((Atomics.load(this.#words, WANTED) & reasons) === 0) return;
    Atomics.store(this.#words, WANTED, 0);
    this.ringAlways();
  }

  /** Wakes the sleeper unconditionally. */
  ringAlways(): void {
    Atomics.add(this.#words, COUNT, 1);
    Atomics.notify(this.#words, COUNT);
  }

  /** Sleeper: blocks this thread until the count differs from `ticket`, or for `timeoutMs`. */
  sleep(ticket: number, timeoutMs: number): void {
    const outcome = Atomics.wait(this.#words, COUNT, ticket, timeoutMs);
    if (outcome === 'ok') Atomics.add(this.#words, WAKE_UPS, 1);
  }

  /** Sleeper: resolves when the count differs from `ticket`, without blocking the thread. */
  async wait(ticket: number): Promise<void> {
    const waiting = Atomics.waitAsync(this.#words, COUNT, ticket);
    if (!waiting.async) return;
    await waiting.value;
    Atomics.add(this.#words, WAKE_UPS, 1);
  }
}
