/**
 * Connections on which the task has not responded yet. On a busy host, stopping the task could abort them before it
 * has accepted them, so the stop waits for them (MSH4).
 */
import { atMost } from '../../kit/async-streams.ts';

export class PendingConnections {
  readonly #byTask = new Map<string, Set<Promise<void>>>();

  /** @param answered resolves when the task sends its first byte or the connection closes */
  add(taskId: string, answered: Promise<void>): void {
    const all = this.#byTask.get(taskId) ?? new Set();
    this.#byTask.set(taskId, all.add(answered));
    const forget = (): void => {
      all.delete(answered);
      if (all.size === 0) this.#byTask.delete(taskId);
    };
    void answered.then(forget);
  }

  /** Resolves when these tasks have no pending connections, or after `withinMs`. */
  async over(taskIds: readonly string[], withinMs: number): Promise<void> {
    const all = taskIds.flatMap((id) => [...(this.#byTask.get(id) ?? [])]);
    if (all.length === 0 || withinMs === 0) return;
    await atMost(withinMs, Promise.all(all));
  }
}
