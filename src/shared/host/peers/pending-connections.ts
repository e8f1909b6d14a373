/**
 * Connections that their tasks have not answered yet. A task that was told to end would break them off before
 * it has even seen them, if the machine is busy; so it is told when it has answered (MSH4).
 */
export class PendingConnections {
  readonly #byTask = new Map<string, Set<Promise<void>>>();

  /** @param answered resolves with the task's first word, or the end of the connection */
  add(taskId: string, answered: Promise<void>): void {
    const all = this.#byTask.get(taskId) ?? new Set();
    this.#byTask.set(taskId, all.add(answered));
    const forget = (): void => {
      all.delete(answered);
      if (all.size === 0) this.#byTask.delete(taskId);
    };
    void answered.finally(forget);
  }

  /** Resolves when none is left of these tasks, or time is up. */
  async over(taskIds: readonly string[], withinMs: number): Promise<void> {
    const all = taskIds.flatMap((id) => [...(this.#byTask.get(id) ?? [])]);
    if (all.length === 0 || withinMs === 0) return;
    const { promise: late, resolve } = Promise.withResolvers<void>();
    const timer = setTimeout(resolve, withinMs);
    await Promise.race([Promise.all(all), late]);
    clearTimeout(timer);
  }
}
