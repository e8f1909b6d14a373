/**
 * The interface that the real scheduler, the heap-based reference and an older checkout's scheduler
 * share.
 */
import type { ToPlacement } from '../../src/shared/lanes/placement.ts';

export type Change = Exclude<ToPlacement, { readonly t: 'turn' }>;

export type PlacementAlgorithm = {
  apply(message: Change): void;
  turn(nowMs: number): {
    readonly tasks: Int32Array;
    readonly nodes: Int32Array;
    readonly hasMore: boolean;
  };
};

/**
 * A fixed time for all scheduling passes. Only task failures need a clock, and no scenario has any.
 */
const NOW_MS = 1_000_000;

/** Runs scheduling passes until no more tasks can be placed. @returns the number of decisions */
export function settle(
  engine: PlacementAlgorithm,
  receive?: (tasks: Int32Array, nodes: Int32Array) => void,
): number {
  let decisions = 0;
  for (let hasMore = true; hasMore;) {
    const outcome = engine.turn(NOW_MS);
    decisions += outcome.tasks.length;
    receive?.(outcome.tasks, outcome.nodes);
    hasMore = outcome.hasMore;
  }
  return decisions;
}
