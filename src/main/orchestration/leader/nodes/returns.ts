/**
 * Nodes that reconnect after most nodes were down. They take no new tasks until the others are back too, or for
 * `HOLDS.gatherMs`; otherwise placement would put every waiting task on the first one.
 */
import { awaitsOthers, isAbsent } from '../../../../shared/model/nodes/node-status.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { Store } from '../../../cluster/store/transaction.ts';
import { HOLDS, isMost } from './core/holds.ts';

export class Returns {
  readonly #store: Store;
  /** Both as committed. */
  readonly #absent = new Set<string>();
  readonly #waiting = new Set<string>();
  #untilMs = -Infinity;

  constructor(store: Store) {
    this.#store = store;
  }

  /** Notes a committed change; `node` is undefined once it is removed. */
  note(nodeId: string, node: Node | undefined): void {
    if (node !== undefined && isAbsent(node)) this.#absent.add(nodeId);
    else this.#absent.delete(nodeId);
    if (node !== undefined && awaitsOthers(node)) this.#waiting.add(nodeId);
    else this.#waiting.delete(nodeId);
  }

  /**
   * Whether a node that registers now has to wait for others.
   *
   * @param responsive how many nodes are sending heartbeats
   */
  mustWait(nodeId: string, responsive: number, nowMs: number): boolean {
    if (nowMs < this.#untilMs) return this.#absent.has(nodeId) || this.#waiting.has(nodeId);
    if (!this.#absent.has(nodeId) || !isMost(this.#absent.size, responsive)) return false;
    this.#untilMs = nowMs + HOLDS.gatherMs;
    return true;
  }

  /** Whether there are waiting nodes that may take tasks now. */
  isDue(nowMs: number): boolean {
    return this.#waiting.size > 0 && (this.#absent.size === 0 || nowMs >= this.#untilMs);
  }

  /** Ends the wait of all in one batch, so that placement gets them together. */
  admit(): Promise<void> {
    this.#untilMs = -Infinity;
    return this.#store.batch([...this.#waiting], (tx, nodeId) => {
      const node = tx.nodes.get(nodeId);
      if (node === undefined || !awaitsOthers(node)) return;
      tx.nodes.update({ ...node, status: { ...node.status, message: '' } });
    });
  }
}
