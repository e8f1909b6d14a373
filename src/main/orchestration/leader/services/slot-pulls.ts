/**
 * Pulls a new task's image on the old task's node, if the new task finds no node while the old one
 * runs (SVC81).
 */
import { whyOf } from '../../../../shared/kit/why.ts';
import type { Service } from '../../../../shared/wire/gen/objects.ts';
import { TaskState } from '../../../../shared/wire/gen/types.ts';
import type { Change } from '../../../cluster/store/transaction.ts';
import { PULLED, type Pull } from './core/handover.ts';

export type Puller = {
  readonly canPull: (nodeId: string) => boolean;
  /**
   * Pulls the service's image on a node. Resolves with the error, or an empty string on success.
   */
  readonly pull: (nodeId: string, service: Service) => Promise<string>;
};

export class SlotPulls {
  readonly #puller: Puller | undefined;
  /** The state of each pull, by the ID of the new task, until that task has a node. */
  readonly #pulls = new Map<string, Pull>();
  /** The pull requests in progress. Slots of one service on the same node share a request. */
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

  /**
   * Returns the state of the task's pull, starting it on the first call. @param wake called when
   * the pull ends
   */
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
