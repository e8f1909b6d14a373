/**
 * Frees a host of its Compose project, so that the stack's services can be created (MOVE6 to MOVE9).
 *
 * The client may die at any point, and nothing about a move is stored in the cluster. So each step leaves a state on
 * the host from which any client does the right thing:
 *
 * 1. Restart policies go before the containers stop, so no reboot brings a stopped one back.
 * 2. A copy is marked as unfinished until all are complete, and no container has run meanwhile. The leader refuses
 *    a marked volume, and the next move replaces it.
 * 3. A finished copy has the time of the containers' last start. The leader refuses it after a later start.
 */
import type { MoveIn } from '../../../shared/client/deploy/move-in/plan.ts';
import { ClientError } from '../../../shared/client/errors.ts';
import type { Host, HostContainer } from './host.ts';

/** Dependents first. The members of a circle stop together. */
function stopOrder(containers: readonly HostContainer[]): readonly (readonly HostContainer[])[] {
  if (containers.length === 0) return [];
  const needed = new Set(containers.flatMap(({ needs }) => needs));
  const free = containers.filter(({ service }) => !needed.has(service));
  if (free.length === 0) return [containers];
  return [free, ...stopOrder(containers.filter((each) => !free.includes(each)))];
}

const changed = (): ClientError =>
  new ClientError(
    'failed',
    'cannot take the place of the Compose project: something else has started or replaced its containers; deploy again',
  );

export class Handover {
  readonly #host: Host;
  readonly #plan: MoveIn;
  readonly #confirm: () => Promise<void>;
  /** As they were, dependents first. Empty until the first change. */
  #before: readonly HostContainer[] = [];
  readonly #made: string[] = [];

  /** @param confirm throws after Ctrl-C, or once another deploy has the stack's lock */
  constructor(host: Host, plan: MoveIn, confirm: () => Promise<void>) {
    this.#host = host;
    this.#plan = plan;
    this.#confirm = confirm;
  }

  get hasBegun(): boolean {
    return this.#before.length > 0;
  }

  async run(onStep: (text: string) => void): Promise<void> {
    const { copies, networks } = this.#plan;
    const replaced = await this.#read();
    // The user has agreed to stop only those that the plan names.
    const named = this.#plan.replaced.flatMap(({ id, isRunning }) => (isRunning ? id : []));
    if (replaced.some(({ id, isRunning }) => isRunning && !named.includes(id))) throw changed();
    const groups = stopOrder(replaced);
    await this.#confirm();
    this.#before = groups.flat();
    if (this.#before.some(({ isRunning }) => isRunning))
      onStep("Stopping Docker Compose's containers");
    await this.#host.stop(groups.map((group) => group.map(({ id }) => id)));
    const starts = await this.#readStarts();
    const lastStartMs = copies.length > 0 ? await this.#host.lastStartMs() : 0;
    for (const copy of copies) {
      await this.#confirm();
      onStep(`Copying the data of volume ${copy.volume}`);
      await this.#host.copy(copy, lastStartMs);
      this.#made.push(copy.volume);
    }
    if (copies.length > 0 && (await this.#readStarts()) !== starts) throw changed();
    await this.#confirm();
    const networkIds = networks.map(({ id }) => id);
    await this.#host.finish(this.#made, networkIds);
  }

  /** Call only with the lock, and if the stack has no service, which could write to the same data or to a copy. */
  async undo(): Promise<void> {
    const volumes = this.#plan.copies.map(({ volume }) => volume);
    try {
      // First, because a full disk would keep the containers from starting.
      await this.#host.discard(volumes, this.#made);
    } finally {
      await this.#host.restore(this.#before.toReversed());
    }
  }

  async #read(): Promise<readonly HostContainer[]> {
    const all = await this.#host.containers();
    const ids = new Set(this.#plan.replaced.map(({ id }) => id));
    const known = ids.union(new Set(this.#plan.left.map(({ id }) => id)));
    const replaced = all.filter(({ id }) => ids.has(id));
    if (replaced.length < ids.size || all.some(({ id }) => !known.has(id))) throw changed();
    return replaced;
  }

  /** @throws ClientError unless all are stopped */
  async #readStarts(): Promise<string> {
    const replaced = await this.#read();
    if (replaced.some(({ isRunning }) => isRunning)) throw changed();
    const starts = replaced.map(({ id, startedMs }) => `${id} ${startedMs}`).toSorted();
    return starts.join();
  }
}
