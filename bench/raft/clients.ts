/**
 * Closed-loop clients: each overwrites its own object, waits for the commit, and writes again. The
 * store therefore keeps its size however long they run, and its expected contents are known.
 */
import { realEnv } from '../../src/main/env.ts';
import type { ReplicatedStore } from '../../src/main/cluster/store/store.ts';
import { Config } from '../../src/shared/wire/gen/objects.ts';
import type { RawFile } from './disk.ts';
import { digestOf, numberedBytes, type Contents } from './member.ts';

const PAYLOAD_BYTES = 200;

/**
 * The latencies in milliseconds of commits, and of raw synced disk writes if those were interleaved
 * with them.
 */
export type Times = { readonly commits: number[]; readonly raw: number[] };

export class Clients {
  readonly #store: ReplicatedStore;
  /** For each client, its object's ID and the last sequence number whose write was acknowledged. */
  readonly #objects: { readonly id: string; acknowledged: number }[] = [];

  constructor(store: ReplicatedStore) {
    this.#store = store;
  }

  /** A digest of what the store must contain once no write is in flight. */
  get acknowledged(): Contents {
    const written = this.#objects.filter(({ acknowledged }) => acknowledged > 0);
    return digestOf(written.map(({ id, acknowledged }) => ({ id, number: acknowledged })));
  }

  /**
   * Runs `count` clients for `ms`. A single client alternates with raw disk writes, because the
   * disk's latency varies over time.
   */
  async run(count: number, ms: number, file: RawFile): Promise<Times> {
    while (this.#objects.length < count)
      this.#objects.push({ id: realEnv.newId(), acknowledged: 0 });
    const commits: number[] = [];
    const raw: number[] = [];
    const endMs = performance.now() + ms;
    const client = async (index: number): Promise<void> => {
      while (performance.now() < endMs) {
        if (count === 1) raw.push(file.sync());
        const startMs = performance.now();
        await this.#write(index);
        commits.push(performance.now() - startMs);
      }
    };
    await Promise.all(Array.from({ length: count }, (_, index) => client(index)));
    return { commits, raw };
  }

  /** Writes a client's next sequence number to its object, and resolves when that is committed. */
  async #write(index: number): Promise<void> {
    const object = this.#objects[index];
    if (object === undefined) throw new RangeError(`there is no client ${index}`);
    const number = object.acknowledged + 1;
    const data = numberedBytes(number, PAYLOAD_BYTES);
    await this.#store.update(({ configs }) => {
      const known = configs.get(object.id);
      const spec = { annotations: { name: object.id }, data };
      const written = Config.create({ id: object.id, spec });
      if (known === undefined) configs.create(written);
      else configs.update({ ...known, spec: written.spec });
    });
    object.acknowledged = number;
  }
}
