/**
 * A cancellation token. It is much cheaper than an AbortController, which it creates only if an operation needs a
 * signal.
 */
export class Cancellation {
  #cancelled = false;
  #listener: (() => void) | undefined;
  #abort: AbortController | undefined;

  get cancelled(): boolean {
    return this.#cancelled;
  }

  /** For calls that take a signal. */
  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#cancelled) this.#abort.abort();
    return this.#abort.signal;
  }

  /** Calls `listener` once on cancellation. It replaces any earlier listener. */
  onCancel(listener: () => void): void {
    if (this.#cancelled) listener();
    else this.#listener = listener;
  }

  cancel(): void {
    if (this.#cancelled) return;
    this.#cancelled = true;
    this.#listener?.();
    this.#abort?.abort();
  }
}
