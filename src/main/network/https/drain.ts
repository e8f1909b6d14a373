/** Waits for a task to finish its HTTP requests (EDG9), without leaving its service unserved meanwhile (EDG60). */

/** How long new requests are kept from the last task: at first, to see whether it is idle, and before the limit. */
const PAUSE_MS = { first: 2000, again: 250, last: 5000 } as const;
/** How long it takes requests between two pauses. */
const SERVE_MS = 2000;

export type Drained = {
  /** Gives the task no more requests. Resolves when it has answered those that it has. */
  pause(): Promise<unknown>;
  resume(): void;
  /** Whether no other task can take the service's requests. */
  isLast(): boolean;
};

/** Whether `event` happens in time. */
async function within(ms: number, event?: Promise<unknown>): Promise<boolean> {
  const { promise, resolve, reject } = Promise.withResolvers<boolean>();
  const timer = setTimeout(() => resolve(false), ms).unref();
  event?.then(() => resolve(true), reject);
  return promise.finally(() => clearTimeout(timer));
}

/** Resolves with false if the task still has requests after `limitMs`. */
export async function drainRequests(task: Drained, limitMs: number): Promise<boolean> {
  let idle = task.pause();
  let leftMs = limitMs;
  for (
    let pauseMs: number = PAUSE_MS.first;
    leftMs >= pauseMs + SERVE_MS + PAUSE_MS.last;
    pauseMs = PAUSE_MS.again
  ) {
    if (await within(pauseMs, idle)) return true;
    leftMs -= pauseMs;
    if (!task.isLast()) continue;
    task.resume();
    await within(SERVE_MS);
    leftMs -= SERVE_MS;
    idle = task.pause();
  }
  return within(leftMs, idle);
}
