/**
 * Delays the drain of a task that a silent Docker Engine cannot stop, while the leader still sends it traffic (AWAY6).
 * The leader's tables decide, because only it knows whether the task is fenced or has a successor.
 */
import type { OpenTask } from '../../../shared/lanes/mesh.ts';
import type { TaskCount } from '../../../shared/model/networks/task-counts.ts';
import type { EngineOutage } from '../../../shared/model/nodes/engine-outage.ts';

type Backends = {
  readonly nodes: { values(): Iterable<{ readonly id: string }> };
  readonly services: {
    values(): Iterable<{ readonly id: string; readonly tasks: readonly TaskCount[] }>;
  };
};

function listedTasks({ nodes, services }: Backends, nodeId: string, serviceId: string): number {
  if (![...nodes.values()].some(({ id }) => id === nodeId)) return 0;
  const service = [...services.values()].find(({ id }) => id === serviceId);
  return service?.tasks.find((each) => each.nodeId === nodeId)?.count ?? 0;
}

export class DelayedDrains {
  readonly #nodeId: string;
  readonly #openTasks: () => ReadonlyMap<string, OpenTask>;
  readonly #backends = new Map<string, Backends>();
  #isEngineSilent = false;
  #changed: PromiseWithResolvers<void> | undefined;

  constructor(nodeId: string, openTasks: () => ReadonlyMap<string, OpenTask>) {
    this.#nodeId = nodeId;
    this.#openTasks = openTasks;
  }

  setOutage(outage: EngineOutage | undefined): void {
    this.#isEngineSilent = outage !== undefined && outage.isDisk !== true;
    this.#wake();
  }

  setBackends(kind: 'ports' | 'routes', backends: Backends): void {
    this.#backends.set(kind, backends);
    this.#wake();
  }

  /** Resolves when the task may be drained. */
  async wait(taskId: string): Promise<void> {
    while (this.#isEngineSilent && this.#isListed(taskId))
      await (this.#changed ??= Promise.withResolvers()).promise;
  }

  /** The tables have only counts. If they leave out any local task of the service, it may be this one. */
  #isListed(taskId: string): boolean {
    const open = this.#openTasks();
    const serviceId = open.get(taskId)?.serviceId;
    if (serviceId === undefined) return false;
    const local = [...open.values()].filter(
      (task) => task.serviceId === serviceId && task.startingPorts === undefined,
    );
    return this.#backends
      .values()
      .some((backends) => listedTasks(backends, this.#nodeId, serviceId) >= local.length);
  }

  #wake(): void {
    this.#changed?.resolve();
    this.#changed = undefined;
  }
}
