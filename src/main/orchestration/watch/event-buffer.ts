/** The most recent commits as events, bounded in bytes. All readers share it; each keeps only a version. */
import type { WatchEvent } from './event.ts';

/** The events of one raft log entry. `version` is the entry's index, which is the same on every manager. */
export type EventBatch = { readonly version: number; readonly events: readonly WatchEvent[] };

/** An estimate of what an event takes on the heap beside its encoded objects. */
const EVENT_OVERHEAD_BYTES = 400;

export const sizeOf = ({ object, oldObject }: WatchEvent): number =>
  EVENT_OVERHEAD_BYTES + object.length + (oldObject?.length ?? 0);

const batchSize = ({ events }: EventBatch): number =>
  events.reduce((sum, event) => sum + sizeOf(event), 0);

export class EventBuffer {
  readonly #bytesMax: number;
  readonly #batches: EventBatch[] = [];
  #bytes = 0;
  #completeAfter: number;

  /** @param version the last one before the first batch */
  constructor(version: number, bytesMax: number) {
    this.#completeAfter = version;
    this.#bytesMax = bytesMax;
  }

  /** Every event after this version is in the buffer. */
  get completeAfter(): number {
    return this.#completeAfter;
  }

  /** Adds a batch and drops the oldest ones that no longer fit. The newest always stays. */
  add(batch: EventBatch): void {
    this.#batches.push(batch);
    this.#bytes += batchSize(batch);
    while (this.#bytes > this.#bytesMax && this.#batches.length > 1) this.#dropOldest();
  }

  /** Drops everything up to and including this version. */
  dropThrough(version: number): void {
    while ((this.#batches[0]?.version ?? Infinity) <= version) this.#dropOldest();
    this.#completeAfter = Math.max(this.#completeAfter, version);
  }

  /** The first batch after this version. */
  after(version: number): EventBatch | undefined {
    let low = 0;
    let high = this.#batches.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#batches[middle]!.version <= version) low = middle + 1;
      else high = middle;
    }
    return this.#batches[low];
  }

  #dropOldest(): void {
    const oldest = this.#batches.shift()!;
    this.#bytes -= batchSize(oldest);
    this.#completeAfter = oldest.version;
  }
}
