/**
 * The nodes that a new leader has not heard from (STO23). The log still has them as READY, and only this manager's
 * readers and listeners see them as UNKNOWN. So no reader needs a rule of its own, and no write is needed for a node
 * that returns unchanged.
 */
import { NODE_MESSAGE } from '../../../shared/model/nodes/node-status.ts';
import { millisOf } from '../../../shared/model/time.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../shared/wire/gen/types.ts';
import type { ObjectCore } from './object-table.ts';
import type { AwaitedNodes, Change, Commit, Store } from './transaction.ts';
import { timestampOf } from './writes.ts';

const { READY, UNKNOWN } = NodeStatusState;

/** From the object that readers see to the one in the log. */
const loggedNodes = new WeakMap<Node, Node>();

/** The node as the log and the other managers have it. */
export const asLogged = (node: Node): Node => loggedNodes.get(node) ?? node;

/** Whether a node is UNKNOWN only in this leader's memory. */
export const isAwaited = (node: Node): boolean =>
  node.status.state === UNKNOWN && loggedNodes.has(node);

/** Writes those of the nodes that are awaited as UNKNOWN. It does not wait for writes that were pending before. */
export function writeAwaited(store: Store, nodes: Iterable<Node>): Promise<void> {
  return store.batch(Iterator.from(nodes).filter(isAwaited).toArray(), (tx, { id }) => {
    const node = tx.nodes.get(id);
    if (node !== undefined && isAwaited(node)) tx.nodes.update(node);
  });
}

/** Wraps a listener that must see the same commits on every manager, such as one that reports them to clients. */
export const loggedOnly =
  (listener: (commit: Commit) => void) =>
  ({ index, changes, isLocal }: Commit): void => {
    if (isLocal === true) return;
    listener({ index, changes: changes.some(isUnlike) ? changes.map(loggedChange) : changes });
  };

const isUnlike = (change: Change): boolean =>
  change.kind === 'node' &&
  loggedNodes.has(change.action === 'update' ? change.old : change.object);

function loggedChange(change: Change): Change {
  if (change.kind !== 'node') return change;
  return change.action === 'update'
    ? { ...change, old: asLogged(change.old) }
    : { ...change, object: asLogged(change.object) };
}

type Host = {
  readonly nodes: () => ObjectCore<Node>;
  readonly nowMs: () => number;
  readonly publish: (changes: readonly Change[]) => void;
};

/** Awaits every READY node, until it is written, it returns, or this object is disposed. */
export class NodeOverlay implements AwaitedNodes {
  readonly #host: Host;
  #isDisposed = false;

  constructor(host: Host) {
    this.#host = host;
    this.#show(this.#ids(), (node) => {
      if (node.status.state !== READY) return node;
      const status = { ...node.status, state: UNKNOWN, message: NODE_MESSAGE.leaderChange };
      return { ...node, status };
    });
  }

  has(nodeId: string): boolean {
    const node = this.#host.nodes().headGet(nodeId)?.shown;
    return !this.#isDisposed && node !== undefined && isAwaited(node);
  }

  returned(nodeIds: readonly string[]): void {
    const nowMs = this.#host.nowMs();
    const awaited = new Set(nodeIds.filter((id) => this.has(id)));
    this.#show([...awaited], (node) => {
      const updatedAt = timestampOf(Math.max(nowMs, millisOf(node.meta.updatedAt)));
      return { ...node, meta: { ...node.meta, updatedAt } };
    });
  }

  [Symbol.dispose](): void {
    if (this.#isDisposed) return;
    this.#isDisposed = true;
    this.#show(this.#ids(), (node) => node);
  }

  #ids(): readonly string[] {
    return Array.from(this.#host.nodes().committed.values(), ({ id }) => id);
  }

  #show(nodeIds: readonly string[], shownFor: (logged: Node) => Node): void {
    const changes = nodeIds.flatMap(
      (id) =>
        this.#host.nodes().show(id, (logged) => {
          const shown = shownFor(logged);
          if (shown !== logged) loggedNodes.set(shown, logged);
          return shown;
        }) ?? [],
    );
    this.#host.publish(changes);
  }
}
