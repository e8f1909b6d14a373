/** CPU and memory for the last `size` slots of time. A slot's number is its start divided by its length. */
export class Ring {
  /** Alternating CPUs and bytes; NaN in a slot without a sample. */
  readonly values: Float32Array;
  readonly #size: number;
  /** The newest slot. */
  last = 0;

  constructor(size: number) {
    this.#size = size;
    this.values = new Float32Array(2 * size).fill(Number.NaN);
  }

  /** Also clears the slots that were skipped, or the later ones if the clock was set back. */
  put(slot: number, cpus: number, memoryBytes: number): void {
    const from = Math.min(slot, this.last) + 1;
    const count = Math.min(this.#size, Math.abs(slot - this.last));
    for (let at = from; at < from + count; at++) this.#set(at, Number.NaN, Number.NaN);
    this.#set(slot, cpus, memoryBytes);
    this.last = slot;
  }

  /** The sums over `count` slots, and how many of them have a sample. */
  sum(from: number, count: number): { cpus: number; memoryBytes: number; samples: number } {
    const sum = { cpus: 0, memoryBytes: 0, samples: 0 };
    const end = Math.min(from + count, this.last + 1);
    for (let slot = Math.max(0, from, this.last - this.#size + 1); slot < end; slot++) {
      const at = 2 * (slot % this.#size);
      const cpus = this.values[at] ?? Number.NaN;
      if (Number.isNaN(cpus)) continue;
      sum.cpus += cpus;
      sum.memoryBytes += this.values[at + 1] ?? 0;
      sum.samples += 1;
    }
    return sum;
  }

  #set(slot: number, cpus: number, memoryBytes: number): void {
    const at = 2 * (slot % this.#size);
    this.values[at] = cpus;
    this.values[at + 1] = memoryBytes;
  }
}
