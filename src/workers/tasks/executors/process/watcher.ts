/** Polls for the exit of adopted processes. They are not children of this process, so there is no exit event. */
import { stateOf, type ProcessIdentity } from '../../../../shared/host/tasks/process-identity.ts';

const POLL_MS = 200;

/** The exit code if the kernel still had it. */
export type Ending = { readonly exitCode: number | undefined };

export class ProcessWatcher {
  readonly #watched = new Map<ProcessIdentity, (ending: Ending) => void>();
  #timer: NodeJS.Timeout | undefined;

  /** Resolves when the process has exited. */
  ended(identity: ProcessIdentity): Promise<Ending> {
    const { promise, resolve } = Promise.withResolvers<Ending>();
    this.#watched.set(identity, resolve);
    this.#timer ??= setInterval(() => this.#check(), POLL_MS);
    return promise;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#watched.clear();
  }

  #check(): void {
    for (const [identity, resolve] of this.#watched) {
      const state = stateOf(identity);
      if (state?.is === 'running') continue;
      this.#watched.delete(identity);
      resolve({ exitCode: state?.exitCode });
    }
    if (this.#watched.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
