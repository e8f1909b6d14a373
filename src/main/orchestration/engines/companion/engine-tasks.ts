/** Applies the leader's list of the engine's tasks to the records and to the mesh. */
import type { PublishedTask } from '../../../../shared/lanes/companion.ts';
import { isBackend } from '../../../../shared/model/tasks/task-condition.ts';
import type { CompanionUpdate } from '../../../../shared/wire/gen/companions.ts';
import { Task } from '../../../../shared/wire/gen/objects.ts';
import { PortConfigPublishMode } from '../../../../shared/wire/gen/types.ts';
import type { EnginePulls } from '../../../workloads/images/pulled/engine-pulls.ts';
import type { AssignedTasks } from '../../../workloads/telemetry/assigned-tasks.ts';
import type { Telemetry } from '../../../workloads/telemetry/thread.ts';
import type { CompanionThread } from './thread.ts';

export type TaskConsumers = {
  readonly assigned: Pick<AssignedTasks, 'update'>;
  readonly telemetry: Pick<Telemetry, 'drain' | 'remove'>;
  readonly mesh: Pick<CompanionThread, 'open' | 'close' | 'revoke'>;
  readonly pulls?: Pick<EnginePulls, 'update' | 'remove'>;
};

export class EngineTasks {
  readonly #consumers: TaskConsumers;
  readonly #known = new Set<string>();
  readonly #healthy = new Map<string, Omit<PublishedTask, 'routed'>>();
  /** By service. */
  #routed = new Map<string, readonly number[]>();

  constructor(consumers: TaskConsumers) {
    this.#consumers = consumers;
  }

  apply({ complete, tasks, removedTasks, revokedNodes, routed }: CompanionUpdate): void {
    this.#consumers.mesh.revoke(revokedNodes);
    const listed = new Set(tasks.map(({ id }) => id));
    for (const id of complete ? this.#known.difference(listed) : removedTasks) this.#remove(id);
    for (const task of tasks) this.#put(task);
    if (routed === undefined) return;
    this.#routed = new Map(
      routed.services.map(({ id, ports }) => [id, ports.map(({ target }) => target)]),
    );
    for (const taskId of this.#healthy.keys()) this.#offer(taskId);
  }

  #offer(taskId: string): void {
    const { mesh } = this.#consumers;
    const task = this.#healthy.get(taskId);
    const routed = this.#routed.get(task?.serviceId ?? '') ?? [];
    if (task !== undefined && task.ports.length + routed.length > 0) mesh.open({ ...task, routed });
    else mesh.close(taskId);
  }

  #put(task: Task): void {
    const { assigned } = this.#consumers;
    const { id: taskId, serviceId, status, endpoint } = task;
    this.#known.add(taskId);
    this.#consumers.pulls?.update(task);
    assigned.update(taskId, status, () => Task.encode(task));
    const ports = (endpoint?.ports ?? [])
      .filter(({ publishMode }) => publishMode === PortConfigPublishMode.INGRESS)
      .map(({ targetPort: target, protocol }) => ({ target, protocol }));
    if (isBackend(task)) this.#healthy.set(taskId, { taskId, serviceId, ports });
    else this.#healthy.delete(taskId);
    this.#offer(taskId);
  }

  #remove(taskId: string): void {
    const { telemetry, mesh } = this.#consumers;
    this.#known.delete(taskId);
    this.#healthy.delete(taskId);
    this.#consumers.pulls?.remove(taskId);
    mesh.close(taskId);
    // The container may still be stopping, and writing its last lines.
    void telemetry.drain(taskId).then(() => telemetry.remove(taskId));
  }
}
