/**
 * A *room* is a node's free resources, rounded to one of 64 buckets: 8 steps of CPU by 8 of memory,
 * each step twice the previous. If a node's step is below that of a reservation, the reservation
 * cannot fit, so a search skips whole buckets of full nodes. Rooms also break ties between nodes
 * with equal task counts: the higher room wins.
 */

const CPU_UNIT_NANOS = 250_000_000;
const MEMORY_UNIT_BYTES = 268_435_456;
const STEP_MAX = 7;
/** The smallest amount, in units, that falls into the highest step. */
const UNITS_MAX = 2 ** (STEP_MAX - 1);

export const ROOMS = 64;

/** Maps an amount to a logarithmic scale: 0 below one unit, plus 1 per doubling, up to 7. */
function step(amount: number, unit: number): number {
  if (amount >= unit * UNITS_MAX) return STEP_MAX;
  return amount < unit ? 0 : 32 - Math.clz32(amount / unit);
}

/** Returns the bucket for these free resources: 0 to 63, with CPU more significant than memory. */
export function roomOf(freeNanoCpus: number, freeMemoryBytes: number): number {
  return step(freeNanoCpus, CPU_UNIT_NANOS) * 8 + step(freeMemoryBytes, MEMORY_UNIT_BYTES);
}

/** A 64-bit set of free-resource buckets: 0 to 31 in `low`, 32 to 63 in `high`. */
export type RoomMask = { readonly low: number; readonly high: number };

export const ALL_ROOMS: RoomMask = { low: -1, high: -1 };

/** Returns the buckets whose nodes may fit this reservation. An amount of 0 excludes no bucket. */
export function roomsFor(nanoCpus: number, memoryBytes: number): RoomMask {
  const cpuStep = nanoCpus > 0 ? step(nanoCpus, CPU_UNIT_NANOS) : 0;
  const memoryStep = memoryBytes > 0 ? step(memoryBytes, MEMORY_UNIT_BYTES) : 0;
  let low = 0;
  let high = 0;
  for (let room = 0; room < ROOMS; room++) {
    if (room >> 3 < cpuStep || (room & 7) < memoryStep) continue;
    if (room < 32) low |= 1 << room;
    else high |= 1 << (room - 32);
  }
  return { low, high };
}

/** Returns the highest set bit of a 64-bit mask that is not above `from`, or -1. */
export function highestRoom(low: number, high: number, from: number): number {
  if (from >= 32) {
    const bits = high & (-1 >>> (63 - from));
    if (bits !== 0) return 63 - Math.clz32(bits);
    return low === 0 ? -1 : 31 - Math.clz32(low);
  }
  if (from < 0) return -1;
  const bits = low & (-1 >>> (31 - from));
  return bits === 0 ? -1 : 31 - Math.clz32(bits);
}
