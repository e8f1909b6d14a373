/** The heap sizes of threads. They limit no data: what survives the young generation moves to the old one. */
import type { ResourceLimits } from 'node:worker_threads';
import { isSmallNode, memoryLimitBytes } from '../../../shared/host/memory-budget.ts';

/** By default V8 lets a busy thread's young generation grow several times larger, and an idle thread keeps it. */
const YOUNG_GENERATION_MB = { io: 12, smallHost: 3 } as const;

/** With little memory, every thread trades speed for size. */
export function heapLimits(
  requested: ResourceLimits | undefined,
  limitBytes = memoryLimitBytes(),
): ResourceLimits {
  return isSmallNode(limitBytes)
    ? { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB.smallHost, ...requested }
    : (requested ?? { maxYoungGenerationSizeMb: YOUNG_GENERATION_MB.io });
}
