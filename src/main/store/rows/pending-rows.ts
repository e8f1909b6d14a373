/**
 * The latest pending write of each id. Tens of thousands come and go under load, and a map copies all that it
 * holds whenever as many have gone: so they stand in several, none of which takes long for that.
 */
import { codeUnit } from '../../../shared/kit/code-unit.ts';

export type PendingRow = {
  /** What it leaves on the head: a row, or 0 after a removal. */
  readonly row: number;
  /** The committed row of the id, 0 when there is none. */
  base: number;
};

/** A power of two. The thousand of a `PrefixMap` would be made and dropped with nearly every write. */
const SHARDS = 16;

export class PendingRows {
  readonly #shards = Array.from({ length: SHARDS }, () => new Map<string, PendingRow>());
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: string): PendingRow | undefined {
    return this.#shardOf(id).get(id);
  }

  set(id: string, pending: PendingRow): void {
    const shard = this.#shardOf(id);
    const before = shard.size;
    this.#size += shard.set(id, pending).size - before;
  }

  delete(id: string): void {
    if (this.#shardOf(id).delete(id)) this.#size -= 1;
  }

  *[Symbol.iterator](): Generator<readonly [string, PendingRow]> {
    for (const shard of this.#shards) yield* shard;
  }

  #shardOf(id: string): Map<string, PendingRow> {
    return this.#shards[id === '' ? 0 : codeUnit(id, id.length - 1) & (SHARDS - 1)]!;
  }
}
