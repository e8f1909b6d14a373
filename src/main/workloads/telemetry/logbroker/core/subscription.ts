/**
 * The state of one client's log subscription: which nodes have the selected logs, and whether all have finished
 * sending. Pure.
 */
import { TaskState } from '../../../../../shared/wire/gen/types.ts';
import type { LogSelector } from '../../../../../shared/wire/gen/logbroker.ts';

export type LogTask = {
  readonly id: string;
  readonly serviceId: string;
  readonly nodeId: string;
  readonly state: TaskState;
};

export class Subscription {
  readonly #selector: LogSelector;
  readonly follow: boolean;
  /** The nodes that were asked, and whether each has finished. */
  readonly #nodes = new Map<string, 'asked' | 'done'>();
  readonly #warnings = new Set<string>();

  constructor(selector: LogSelector, follow: boolean) {
    this.#selector = selector;
    this.follow = follow;
  }

  #wants(task: LogTask): boolean {
    const { serviceIds, nodeIds, taskIds } = this.#selector;
    return (
      taskIds.includes(task.id) ||
      (task.serviceId !== '' && serviceIds.includes(task.serviceId)) ||
      (task.nodeId !== '' && nodeIds.includes(task.nodeId))
    );
  }

  /**
   * Returns the task's node if it is selected and has not been asked yet. Without `follow`, a service's tasks that
   * never ran are skipped.
   */
  consider(task: LogTask): string | undefined {
    if (!this.#wants(task)) return undefined;
    const named = this.#selector.taskIds.includes(task.id);
    if (task.nodeId === '') {
      if (named && !this.follow) this.#warnings.add(`task ${task.id} has not been scheduled`);
      return undefined;
    }
    if (!this.follow && !named && task.state < TaskState.RUNNING) return undefined;
    return this.ask(task.nodeId);
  }

  /** Adds a node; undefined if it was already asked. */
  ask(nodeId: string): string | undefined {
    if (this.#nodes.has(nodeId)) return undefined;
    this.#nodes.set(nodeId, 'asked');
    return nodeId;
  }

  /** Whether a node that connects must be sent the subscription. A finished node would send duplicates. */
  concerns(nodeId: string): boolean {
    return this.follow ? this.#nodes.has(nodeId) : this.#nodes.get(nodeId) === 'asked';
  }

  /** A node has sent all its logs. */
  finish(nodeId: string): void {
    if (this.#nodes.has(nodeId)) this.#nodes.set(nodeId, 'done');
  }

  /** Records an unreachable node, except with `follow`, where it may reconnect. */
  miss(nodeId: string, why: 'is not available' | 'disconnected unexpectedly'): void {
    if (this.follow || this.#nodes.get(nodeId) !== 'asked') return;
    this.#nodes.set(nodeId, 'done');
    this.#warnings.add(`node ${nodeId} ${why}`);
  }

  get complete(): boolean {
    return !this.follow && [...this.#nodes.values()].every((state) => state === 'done');
  }

  get nodes(): Iterable<string> {
    return this.#nodes.keys();
  }

  /** Describes the missing logs; undefined if none are missing. */
  get warning(): string | undefined {
    if (this.#warnings.size === 0) return undefined;
    const reasons = [...this.#warnings].join(', ');
    return `warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${reasons}`;
  }
}
