/** Writes node registrations and descriptions to the store. */
import { engineOutageOf } from '../../../../shared/model/nodes/engine-outage.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeDescription } from '../../../../shared/wire/gen/types.ts';
import type { Cancel, Turns } from '../../../base/kit/turns.ts';
import { asLogged } from '../../../cluster/store/awaited-nodes.ts';
import type { AwaitedNodes, Store, Transaction } from '../../../cluster/store/transaction.ts';
import { describedNode } from './core/engine-status.ts';

/** Minimum interval between writes of registrations. */
const PERIOD_MS = 50;

const same = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0;

function sameDescription(a: NodeDescription | undefined, b: NodeDescription | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return same(NodeDescription.encode(a), NodeDescription.encode(b));
}

/** What is stored when a node registers. An old agent may give no description. */
type NodeInfo = {
  readonly addr: string;
  readonly description: NodeDescription | undefined;
  readonly message: string;
  /** No other node can run tasks. */
  readonly isAlone: boolean;
};

type Registration = NodeInfo & {
  readonly nodeId: string;
  readonly committed: PromiseWithResolvers<void>;
};

/** The node with its address and description, READY unless its engine is down. Undefined if it is so already. */
function registered(
  node: Node,
  { addr, message, isAlone, description: given }: NodeInfo,
): Node | undefined {
  const { status, description } = describedNode(node, given, isAlone, message);
  const known = node.status.state === status.state && node.status.message === status.message;
  if (known && node.status.addr === addr && sameDescription(node.description, description)) {
    return undefined;
  }
  return { ...node, status: { ...status, addr }, description };
}

function writeReady(tx: Transaction, registration: Registration): void {
  const node = tx.nodes.get(registration.nodeId);
  const changed = node && registered(node, registration);
  if (changed !== undefined) tx.nodes.update(changed);
}

function refuse({ committed }: Registration, error: unknown): void {
  committed.reject(error);
}

export class Registrations {
  readonly #store: Store;
  readonly #awaited: AwaitedNodes;
  readonly #turns: Turns;
  #gathered: Registration[] = [];
  #timer: Cancel | undefined;
  #writtenMs = -Infinity;

  constructor(store: Store, awaited: AwaitedNodes, turns: Turns) {
    this.#awaited = awaited;
    this.#store = store;
    this.#turns = turns;
  }

  /**
   * Resolves when the registration is committed. A single one is written immediately. A burst is
   * batched, because every commit notifies all of the store's listeners.
   */
  add(nodeId: string, info: NodeInfo): Promise<void> {
    const committed = Promise.withResolvers<void>();
    this.#gathered.push({ ...info, nodeId, committed });
    if (this.#timer === undefined) {
      const delayMs = this.#writtenMs + PERIOD_MS - this.#turns.nowMs();
      if (delayMs <= 0) this.#write();
      else this.#timer = this.#turns.after(delayMs, () => this.#write());
    }
    return committed.promise;
  }

  /** Writes pending registrations now, so that they precede later writes. */
  flush(): void {
    if (this.#gathered.length > 0) this.#write();
  }

  #write(): void {
    this.#timer?.();
    this.#timer = undefined;
    const gathered = this.#admitUnchanged(this.#gathered.splice(0));
    const written = this.#store.batch(gathered, writeReady, refuse);
    // Taken after the batch, so that a slow one does not shorten the next interval.
    this.#writtenMs = this.#turns.nowMs();
    written.then(
      () => gathered.forEach(({ committed }) => committed.resolve()),
      (error: unknown) => gathered.forEach(({ committed }) => committed.reject(error)),
    );
  }

  /** Completes the registrations of awaited nodes that are as the log has them (HBT14). Returns the others. */
  #admitUnchanged(gathered: readonly Registration[]): readonly Registration[] {
    const changedIds = new Set<string>();
    const { unchanged = [], changed = [] } = Object.groupBy(gathered, (registration) => {
      const { nodeId } = registration;
      const node = this.#store.head((view) => view.nodes.get(nodeId));
      // A later registration of a node must be written after an earlier one.
      const isCandidate =
        node !== undefined && this.#awaited.has(nodeId) && !changedIds.has(nodeId);
      if (isCandidate && registered(asLogged(node), registration) === undefined) return 'unchanged';
      changedIds.add(nodeId);
      return 'changed';
    });
    this.#awaited.returned(unchanged.map(({ nodeId }) => nodeId));
    for (const { committed } of unchanged) committed.resolve();
    return changed;
  }

  /** Stores a connected node's new description. */
  describe(nodeId: string, description: NodeDescription, isAlone: boolean): Promise<void> {
    return this.#store.update((tx) => {
      const node = tx.nodes.get(nodeId);
      if (node === undefined || sameDescription(node.description, description)) return;
      const outage = engineOutageOf(description) ?? engineOutageOf(node.description);
      tx.nodes.update(
        outage === undefined ? { ...node, description } : describedNode(node, description, isAlone),
      );
    });
  }
}
