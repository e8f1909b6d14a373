/**
 * Brings the images of a group that needs one host to the nodes that may get it, before a drain
 * stops any of its tasks (HOST5).
 *
 * Other tasks have a prepared replacement before they stop. A member cannot: it may need the
 * container of another. The scheduler therefore chooses the node only after the stop, and so every
 * node that it may choose must have the images.
 */
import { whyOf } from '../../../../shared/kit/why.ts';
import { isAvailable, isReconnecting } from '../../../../shared/model/nodes/node-status.ts';
import { isServing } from '../../../../shared/model/tasks/task-condition.ts';
import type { Node, Service } from '../../../../shared/wire/gen/objects.ts';
import type { View } from '../../../cluster/store/view.ts';
import { hostGroupOf } from '../../../workloads/volumes/host-groups.ts';
import { hostPinOf, placedTasksOf } from '../volumes/host-pin.ts';
import { RETRY_MS } from './core/move.ts';
import type { Puller } from './slot-pulls.ts';

/** A result that no drain has read for this long is dropped, since the image may be pruned. */
const KEPT_MS = 30_000;

type Pull = {
  attempts: number;
  /** Of the last attempt that has ended: empty after a success. */
  error: string | undefined;
  retryAtMs: number;
  readAtMs: number;
};

export class GroupPulls {
  readonly #puller: Puller | undefined;
  readonly #nowMs: () => number;
  /** By node and version of a service. */
  readonly #pulls = new Map<string, Pull>();

  constructor(puller: Puller | undefined, nowMs: () => number) {
    this.#puller = puller;
    this.#nowMs = nowMs;
  }

  /**
   * Returns undefined if the service's group may stop. Otherwise it returns why a pull has failed,
   * or an empty string while none has. Call it repeatedly.
   */
  obstacle(view: View, service: Service): string | undefined {
    for (const [key, { readAtMs }] of this.#pulls)
      if (readAtMs + KEPT_MS < this.#nowMs()) this.#pulls.delete(key);
    const members = hostGroupOf(view, service);
    // A member that has left is of no use without the others.
    if (members.some((member) => placedTasksOf(view, member).length > 0)) return undefined;
    const { preferred, homes = preferred ? [preferred] : [] } = hostPinOf(view, service) ?? {};
    const nodes = homes.flatMap((id) => view.nodes.get(id) ?? []);
    if (nodes.some(isReconnecting)) return '';
    const serving = members.filter(({ id }) =>
      view.tasks.byService(id).some((row) => isServing(row, view.nodes.get(row.nodeId))),
    );
    const obstacles = nodes
      .filter(isAvailable)
      .flatMap((node) => serving.flatMap((member) => this.#obstacleOn(node, member) ?? []));
    return obstacles.find(Boolean) ?? obstacles[0];
  }

  #obstacleOn({ id, description }: Node, service: Service): string | undefined {
    const puller = this.#puller;
    if (puller?.canPull(id) !== true) return undefined;
    const pull = this.#pulls.getOrInsert(`${id} ${service.id} ${service.specVersion?.index}`, {
      attempts: 0,
      error: undefined,
      retryAtMs: 0,
      readAtMs: 0,
    });
    pull.readAtMs = this.#nowMs();
    if (pull.error === '') return undefined;
    if (pull.retryAtMs <= pull.readAtMs) void this.#attempt(pull, puller.pull(id, service));
    if (pull.error === undefined) return '';
    // A waiting command tells the attempts apart by their number.
    return (
      `node ${description?.hostname ?? id} cannot get the image of service ${service.spec.annotations.name} ` +
      `(attempt ${pull.attempts}): ${pull.error}`
    );
  }

  async #attempt(pull: Pull, call: Promise<string>): Promise<void> {
    pull.retryAtMs = Infinity;
    pull.error = await call.catch(whyOf);
    pull.attempts += 1;
    pull.retryAtMs = this.#nowMs() + RETRY_MS;
  }
}
