/** Errors during a rollout that do not fail it, and of which it warns at its end (EDG68). Pure. */

const WARM_UP_MIN_MS = 2000;

export class RouteDoubts {
  #failingMs = 0;
  /** When the last check was made, if it failed. */
  #failedAtMs: number | undefined;

  noteCheck(hasFailed: boolean, nowMs: number): void {
    this.#failingMs += nowMs - (this.#failedAtMs ?? nowMs);
    this.#failedAtMs = hasFailed ? nowMs : undefined;
  }

  /** Empty if there is nothing to warn of. */
  get message(): string {
    if (this.#failingMs < WARM_UP_MIN_MS) return '';
    return (
      `its new tasks answered with errors for ${Math.round(this.#failingMs / 1000)} s after they took traffic; ` +
      'a health check that fails until the application is ready prevents this'
    );
  }
}
