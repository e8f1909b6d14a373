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
  readonly #items: T[] = [];
  #bytes = 0;
  /** Resolves when the current items have begun to be sent. Undefined until that is asked for. */
  #taken: Promise<unknown> | undefined;
  #sent = Promise.resolve();
  #hasFailed = false;

  /** Only a batch of a single item is larger than `bytesMax`. */
  constructor(bytesMax: number, send: (items: readonly T[]) => void | Promise<void>) {
    this.#bytesMax = bytesMax;
    this.#send = send;
  }

  /** Waits while the item does not fit. @throws the error of an earlier batch */
  async add(item: T, bytes: number): Promise<void> {
    if (this.#hasFailed) await this.#sent;
    while (this.#items.length > 0 && this.#bytes + bytes > this.#bytesMax) await this.#sendNext();
    this.#bytes += bytes;
    if (this.#items.push(item) === 1) setImmediate(() => void this.#sendNext());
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
    void this.#sendNext();
    return this.#sent;
  }

  #sendNext(): Promise<unknown> {
    if (this.#taken !== undefined) return this.#taken;
    const taken = this.#sent.then(() => {
      this.#taken = undefined;
      this.#bytes = 0;
      return this.#items.splice(0);
    });
    this.#sent = taken.then((items) => (items.length > 0 ? this.#send(items) : undefined));
    this.#sent.catch(() => (this.#hasFailed = true));
    return (this.#taken = taken);
  }
}
