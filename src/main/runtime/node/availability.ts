/** What `--availability` and `--executor none` mean for a node that exists already (NODE33). */
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeSpecAvailability } from '../../../shared/wire/gen/specs.ts';
import type { Log } from '../../log.ts';
import type { Manager } from '../manager/manager.ts';

const WORDS = ['active', 'pause', 'drain'] as const;

export type AvailabilityOptions = {
  /** The value of `--availability`, if it was given. */
  readonly requested: NodeSpecAvailability | undefined;
  readonly hasExecutor: boolean;
  readonly log: Log;
};

export class StartAvailability {
  readonly #wanted: NodeSpecAvailability | undefined;
  readonly #flag: string;
  readonly #log: Log;
  #isChecked = false;

  constructor({ requested, hasExecutor, log }: AvailabilityOptions) {
    this.#wanted = requested ?? (hasExecutor ? undefined : NodeSpecAvailability.DRAIN);
    this.#flag = requested === undefined ? '--executor none' : `--availability ${WORDS[requested]}`;
    this.#log = log;
  }

  /**
   * Applies the flags to a restored manager, whose node exists before its first start. Call it before the agent
   * registers, so that no task is placed there first. Only a manager that is alone leads by then.
   */
  async applyIfNew(manager: Manager, nodeId: string): Promise<void> {
    const availability = this.#wanted;
    if (availability === undefined || manager.threads === undefined) return;
    await manager.store.update((tx) => {
      const node = tx.nodes.get(nodeId);
      if (node === undefined || node.description !== undefined) return;
      if (node.spec.availability === availability) return;
      tx.nodes.update({ ...node, spec: { ...node.spec, availability } });
    });
  }

  /** Warns once if the cluster has another availability for this node than its flags ask for. */
  check({ id, spec }: Node): void {
    if (this.#isChecked || this.#wanted === undefined) return;
    this.#isChecked = true;
    if (spec.availability === this.#wanted) return;
    this.#log.warn(
      {},
      `${this.#flag} sets the availability only at a node's first start, and this node's is ` +
        `"${WORDS[spec.availability]}"; change it with "skein node update --availability ${WORDS[this.#wanted]} ${id}"`,
    );
  }
}
