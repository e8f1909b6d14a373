import { type Env, hostMs } from '../../../shared/kit/env.ts';

/**
 * The clock for the leader's timestamps. It is monotonic and never behind an earlier leader's
 * timestamps, so all leaders agree on what is newest. Schedules and expiry follow the host's clock.
 */
export class LeaderClock {
  readonly wallMs: () => number;
  #nowMs = 0;
  #readAtMs = 0;

  /** @param wallMs the host's wall clock, which may jump */
  constructor(wallMs: () => number) {
    this.wallMs = wallMs;
  }

  /** Unix time in ms. Runs at half speed while the host's clock is behind. */
  readonly nowMs = (): number => {
    const wallMs = this.wallMs();
    const passedMs = Math.max(0, wallMs - this.#readAtMs);
    this.#readAtMs = wallMs;
    this.#nowMs = Math.max(wallMs, this.#nowMs + (wallMs < this.#nowMs ? passedMs / 2 : 0));
    return Math.floor(this.#nowMs);
  };

  /** Advances the clock to a stored timestamp. Returns how far it was behind. */
  observe(atMs: number): number {
    const behindMs = atMs - this.nowMs();
    if (behindMs > 0) this.#nowMs = atMs;
    return Math.max(0, behindMs);
  }
}

/** What the leader's clock will read when the host's reads `dueMs`. */
export const leaderTimeOf = (env: Env, dueMs: number): number =>
  Math.max(dueMs, env.nowMs() + Math.ceil((dueMs - hostMs(env)) / 2));
