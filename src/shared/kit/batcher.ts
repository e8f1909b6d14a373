/** Gathers small items into batches without delaying them. */

/** The parts in one array. A single part is not copied. */
export const joinBytes = (parts: readonly Uint8Array[]): Uint8Array =>
  parts.length === 1 ? parts[0]! : Buffer.concat(parts);

/**
 * A batch is sent when it is full, or at the end of this turn of the event loop. Only one is sent at a time, and the
 * next one fills meanwhile. So a slow receiver gets large batches, and at most two are held.
 */
export class Batcher<T> {
  readonly #bytesMax: number;
  readonly #send: (items: readonly T[]) => void | Promise<void>;
  #items: T[] = [];
  #bytes = 0;
  #sent = Promise.resolve();
  /** Whether `#sent` has yet to take its items. */
  #isQueued = false;
  #hasFailed = false;

  /** Only a batch of a single item is larger than `bytesMax`. */
  constructor(bytesMax: number, send: (items: readonly T[]) => void | Promise<void>) {
    this.#bytesMax = bytesMax;
    this.#send = send;
  }

  /** Waits while the item does not fit. @throws the error of an earlier batch */
  async add(item: T, bytes: number): Promise<void> {
    while (this.#hasFailed || (this.#items.length > 0 && this.#bytes + bytes > this.#bytesMax))
      await this.flush();
    this.#bytes += bytes;
    // The next `add` or `flush` throws its error.
    if (this.#items.push(item) === 1) setImmediate(() => void this.flush().catch(() => undefined));
  }

  /** Adds bytes that may be split anywhere, so that they fill the batches. */
  async addBytes(bytes: Uint8Array, itemOf: (part: Uint8Array) => T): Promise<void> {
    for (let at = 0; at < bytes.length;) {
      const room = this.#bytesMax - this.#bytes;
      const part = bytes.subarray(at, at + (room > 0 ? room : this.#bytesMax));
      await this.add(itemOf(part), part.length);
      at += part.length;
    }
  }

  /** Resolves when all items are sent. @throws the error of any batch */
  flush(): Promise<void> {
    if (!this.#isQueued) this.#sent = this.#sent.then(() => this.#sendItems());
    this.#isQueued = true;
    return this.#sent;
  }

  async #sendItems(): Promise<void> {
    const items = this.#items;
    this.#isQueued = false;
    if (items.length === 0) return;
    this.#items = [];
    this.#bytes = 0;
    try {
      await this.#send(items);
    } catch (error) {
      this.#hasFailed = true;
      throw error;
    }
  }
}
