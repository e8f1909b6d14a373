/**
 * Frees unused buffers early on a small node. V8 lets each thread gather 64 MiB of them and more, and sent files pass
 * through several threads, in several copies.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isSmallNode } from './memory-budget.ts';

const GROWTH_BYTES_MAX = 16 * 2 ** 20;

let isSmall: boolean | undefined;
let collect: unknown;
/** The least that this thread's buffers have taken since the last collection. */
let leastBytes = 0;

/** Undefined if another thread has reset the flag meanwhile. */
function collector(): unknown {
  setFlagsFromString('--expose-gc');
  const found: unknown = runInNewContext('globalThis.gc');
  // V8 rejects cached code while its flags differ from those of the build.
  setFlagsFromString('--no-expose-gc');
  return found;
}

/** Call after work that may have left large buffers behind. It is cheap unless they have grown. */
export function collectBufferGarbage(): void {
  if (!(isSmall ??= isSmallNode())) return;
  const bytes = getHeapStatistics().external_memory;
  leastBytes = Math.min(leastBytes, bytes);
  if (bytes - leastBytes < GROWTH_BYTES_MAX) return;
  collect ??= collector();
  if (typeof collect !== 'function') return;
  collect();
  leastBytes = getHeapStatistics().external_memory;
}
