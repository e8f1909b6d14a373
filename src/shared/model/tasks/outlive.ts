/** How long a task must run before the crash of an earlier one counts as over. */
const OUTLIVE = { factor: 1.5, msMax: 45_000 } as const;
/** A busy node can take seconds to report an exit. */
const RECOVERY_MIN_MS = 10_000;

export const outliveMs = (livedMs: number): number =>
  Math.min(OUTLIVE.factor * livedMs, OUTLIVE.msMax);

/** For crashes before a deploy. A task's start is not stored, so its life counts from its creation. */
export const recoveryMs = (livedMs: number): number =>
  Math.max(outliveMs(livedMs), RECOVERY_MIN_MS);
