/** A node's side of a common pause: its backup waits at each step until the leader asks for a later one (BAK31). */
import { once, setMaxListeners } from 'node:events';
import { STEP_POLL_MS, STEP_WAIT_MS } from '../../../shared/model/backups/backup-steps.ts';
import {
  type AdvanceBackupRequest,
  type AdvanceBackupResponse,
  BackupStep,
} from '../../../shared/wire/gen/backups.ts';

type Progress = {
  request?: AdvanceBackupRequest;
  reached?: BackupStep;
  /** A wait has timed out or the capture is repeated, so it continues without the other nodes. */
  isAlone: boolean;
};

export type Barrier = Disposable & {
  readonly reach: (step: BackupStep, signal: AbortSignal, maxMs?: number) => Promise<void>;
  /** Reports that the capture is done, and waits for the tags that describe it. */
  readonly tags: (signal: AbortSignal) => Promise<readonly string[]>;
};

export class Barriers {
  readonly #running = new Map<string, Progress>();
  readonly #events = new EventTarget();

  constructor() {
    setMaxListeners(0, this.#events);
  }

  open(id: string): Barrier {
    const progress: Progress = { isAlone: false };
    this.#running.set(id, progress);
    this.#notify();
    const waitAt = (step: BackupStep, signal: AbortSignal, maxMs = Infinity): Promise<boolean> => {
      progress.reached = step;
      this.#notify();
      const mayContinue = (): boolean => (progress.request?.step ?? step) > step;
      return this.#until(mayContinue, Math.min(maxMs, STEP_WAIT_MS[step]), signal);
    };
    return {
      reach: async (step, signal, maxMs) => {
        if (step < (progress.reached ?? step)) {
          [progress.isAlone, progress.reached] = [true, BackupStep.PAUSED];
          this.#notify();
        }
        progress.isAlone ||= !(await waitAt(step, signal, maxMs));
      },
      tags: async (signal) => {
        if (await waitAt(BackupStep.CAPTURED, signal)) return progress.request?.tags ?? [];
        throw new Error('the leader did not continue the backup');
      },
      [Symbol.dispose]: () => void this.#running.delete(id),
    };
  }

  async advance(
    request: AdvanceBackupRequest,
    signal: AbortSignal,
  ): Promise<AdvanceBackupResponse> {
    const { barrierId, step } = request;
    // This call may overtake the one that starts the backup.
    await this.#until(() => this.#running.has(barrierId), STEP_POLL_MS, signal);
    const progress = this.#running.get(barrierId);
    if (progress === undefined) return { isReached: false, isAlone: false };
    if (step >= (progress.request?.step ?? step)) progress.request = request;
    this.#notify();
    const hasReached = (): boolean =>
      step === BackupStep.STORING || (progress.reached !== undefined && progress.reached >= step);
    const isReached = await this.#until(hasReached, STEP_POLL_MS, signal);
    return { isReached, isAlone: progress.isAlone };
  }

  #notify(): void {
    this.#events.dispatchEvent(new Event('change'));
  }

  /** False if the condition does not hold within the time. */
  async #until(condition: () => boolean, ms: number, signal: AbortSignal): Promise<boolean> {
    const late = new AbortController();
    using _ = setTimeout(() => {
      late.abort();
      this.#notify();
    }, ms);
    while (!condition() && !late.signal.aborted) await once(this.#events, 'change', { signal });
    return condition();
  }
}
