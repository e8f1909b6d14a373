/** The pulls for new tasks that find no node while the tasks that they replace run (SVC81). */
import { whyOf } from '../../../../shared/kit/why.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import { PULLED, type Pull } from './core/handover.ts';

export type Puller = {
  readonly canPull: (nodeId: string) => boolean;
  /** Resolves with why the node lacks the service's image; empty if it has it. */
  readonly pull: (nodeId: string, service: Service) => Promise<string>;
};

export class SlotPulls {
  readonly #puller: Puller | undefined;
  /** By the ID of the new task, while it has no node. */
  readonly #pulls = new Map<string, Pull>();
  /** The calls in progress. Slots on the same node share one. */
  readonly #calls = new Map<string, Promise<string>>();

  constructor(puller: Puller | undefined) {
    this.#puller = puller;
  }

  onChange(change: Change): void {
    if (this.#pulls.size === 0 || change.kind !== 'task') return;
    const { id, state, desiredState } = change.object;
    if (change.action === 'remove' || state > TaskState.PENDING || desiredState > TaskState.READY)
      this.#pulls.delete(id);
  }

  isPulling(taskId: string): boolean {
    return this.#pulls.get(taskId)?.isDone === false;
  }

  /** Begins the task's pull unless that has happened. @param wake called when it has ended */
  of(taskId: string, nodeId: string, service: Service, wake: () => void): Pull {
    const known = this.#pulls.get(taskId);
    if (known !== undefined) return known;
    const puller = this.#puller;
    if (puller?.canPull(nodeId) !== true) return PULLED;
    const key = `${nodeId} ${service.id} ${service.specVersion?.index}`;
    const call = this.#calls.getOrInsertComputed(key, () =>
      puller
        .pull(nodeId, service)
        .catch(whyOf)
        .finally(() => this.#calls.delete(key)),
    );
    const pending = { isDone: false, error: '' };
    this.#pulls.set(taskId, pending);
    void this.#finish(taskId, call, wake);
    return pending;
  }

  async #finish(taskId: string, call: Promise<string>, wake: () => void): Promise<void> {
    const error = await call;
    if (!this.#pulls.has(taskId)) return;
    this.#pulls.set(taskId, { isDone: true, error });
    wake();
  }
}
