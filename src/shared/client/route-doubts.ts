/** Errors during a rollout that do not fail it, and of which it warns at its end (EDG68). Pure. */
import type { Visits } from '../wire/gen/edge.ts';

const WARM_UP_MIN_MS = 2000;
const VISITS = { errorsMin: 3, share: 0.5 } as const;

export class RouteDoubts {
  #failingMs = 0;
  /** When the last check was made, if it failed. */
  #failedAtMs: number | undefined;
  /** By node ID. */
  readonly #lastVisits = new Map<string, Visits>();
  #requests = 0;
  #errors = 0;

  noteCheck(hasFailed: boolean, nowMs: number): void {
    this.#failingMs += nowMs - (this.#failedAtMs ?? nowMs);
    this.#failedAtMs = hasFailed ? nowMs : undefined;
  }

  /** A node's first counts are its starting point. */
  noteVisits(visits: readonly Visits[]): void {
    for (const now of visits) {
      const before = this.#lastVisits.get(now.nodeId) ?? now;
      this.#lastVisits.set(now.nodeId, now);
      // The node has restarted.
      if (now.requests < before.requests || now.errors < before.errors) continue;
      this.#requests += now.requests - before.requests;
      this.#errors += now.errors - before.errors;
    }
    // The old tasks still answer for a moment, so the count begins with the first error.
    if (this.#errors === 0) this.#requests = 0;
  }

  /** Empty if there is nothing to warn of. */
  get message(): string {
    if (this.#failingMs >= WARM_UP_MIN_MS) {
      return (
        `its new tasks answered with errors for ${Math.round(this.#failingMs / 1000)} s after they took traffic; ` +
        'a health check that fails until the application is ready prevents this'
      );
    }
    if (this.#errors < VISITS.errorsMin || this.#errors <= this.#requests * VISITS.share) return '';
    return `${this.#errors} of the last ${this.#requests} requests from visitors got a 5xx status`;
  }
}
