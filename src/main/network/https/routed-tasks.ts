/** Which of this node's tasks take HTTP requests: those that run, have a route, and are not about to stop. */
import { type Target, targetsOf, type TaskAddress } from '../../../shared/lanes/edge.ts';
import type { OpenTask } from '../../../shared/lanes/mesh.ts';
import type { EdgeService } from '../../../shared/wire/gen/edge.ts';

type Running = Pick<Target, 'taskId' | 'serviceId'> & { readonly address: TaskAddress };

export class RoutedTasks {
  readonly #running = new Map<string, Running>();
  readonly #draining = new Set<string>();
  /** A route can be removed before its requests have ended. */
  readonly #everRouted = new Set<string>();
  #services = new Map<string, EdgeService>();
  #sidelined: ReadonlySet<string> = new Set();

  /** Paused tasks whose services have others that serve. Returns whether the targets have changed. */
  setSidelined(taskIds: readonly string[]): boolean {
    const before = this.#sidelined;
    this.#sidelined = new Set(taskIds);
    return !before.symmetricDifference(this.#sidelined).isDisjointFrom(this.#running);
  }

  setServices(services: readonly EdgeService[]): void {
    this.#services = new Map(services.map((service) => [service.id, service]));
  }

  /** Returns whether the targets have changed. */
  open(tasks: readonly OpenTask[]): boolean {
    for (const { taskId, serviceId, address } of tasks) {
      if (address !== undefined) this.#running.set(taskId, { taskId, serviceId, address });
    }
    return tasks.some(({ serviceId }) => this.#services.has(serviceId));
  }

  drain(taskId: string): void {
    if (this.#running.has(taskId)) this.#draining.add(taskId);
  }

  /** Returns whether the targets have changed. */
  gone(taskIds: readonly string[]): boolean {
    const wasRouted = taskIds.some((id) => this.#everRouted.has(id));
    for (const id of taskIds) {
      for (const known of [this.#running, this.#draining, this.#everRouted]) known.delete(id);
    }
    return wasRouted;
  }

  resume(taskId: string): void {
    this.#draining.delete(taskId);
  }

  /** Whether all running tasks of its service are about to stop. */
  isLast(taskId: string): boolean {
    return this.#services.get(this.#running.get(taskId)?.serviceId ?? '')?.isStopping === true;
  }

  mayHaveRequests(taskId: string): boolean {
    return this.#everRouted.has(taskId);
  }

  targets(): Target[] {
    return [...this.#running.values()].flatMap((task) => {
      const service = this.#services.get(task.serviceId);
      if (service === undefined || this.#draining.has(task.taskId)) return [];
      if (this.#sidelined.has(task.taskId)) return [];
      this.#everRouted.add(task.taskId);
      const old = service.oldPorts.filter(({ taskIds }) => taskIds.includes(task.taskId));
      return service.ports.flatMap(({ target }) => {
        const port = old.find((each) => each.target === target)?.port ?? target;
        return targetsOf(task, task.address, [port]).map((each) => ({ ...each, target }));
      });
    });
  }
}
