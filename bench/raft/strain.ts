/**
 * Measures a process's longest event-loop iteration and its peak buffer memory during some work.
 */

export type Strain = {
  /** The CPU time of the longest event-loop iteration, in milliseconds. */
  readonly longestTurnMs: number;
  /** The peak size of all ArrayBuffers, minus their size at the start. */
  readonly bufferBytes: number;
};

/**
 * The sampling interval. Shorter event-loop iterations cannot be distinguished, because the
 * kernel's clock is too coarse.
 */
const POLL_MS = 2;

/** Samples this process until `stop` is called. */
export function watchStrain(): { readonly stop: () => Strain } {
  const atStart = process.memoryUsage().arrayBuffers;
  let longestTurnMs = 0;
  let most = atStart;
  let before = process.threadCpuUsage();
  const timer = setInterval(() => {
    const used = process.threadCpuUsage(before);
    before = process.threadCpuUsage();
    longestTurnMs = Math.max(longestTurnMs, (used.user + used.system) / 1000);
    most = Math.max(most, process.memoryUsage().arrayBuffers);
  }, POLL_MS);
  timer.unref(); // sampling must not keep the process alive
  return {
    stop: () => {
      clearInterval(timer);
      return { longestTurnMs, bufferBytes: most - atStart };
    },
  };
}
