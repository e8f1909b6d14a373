/**
 * Mirrors nodes to the placement thread. A node keeps its number while it is stored or has tasks,
 * and its facts are resent whenever it changes.
 */
import assert from 'node:assert/strict';
import type { ToPlacement } from '../../../../shared/lanes/placement.ts';
import type { View } from '../../../cluster/store/view.ts';
import { nodeFacts } from '../../../../shared/model/placement/facts.ts';
import { type Mirrored, MirroredObjects } from '../mirror/objects.ts';

type KnownNode = Mirrored & {
  tasks: number;
  /** Whether the thread has facts about it. */
  isSent: boolean;
};

export class PlacementNodes {
  readonly #known = new MirroredObjects<KnownNode>();
  readonly #changed = new Set<KnownNode>();

  get size(): number {
    return this.#known.size;
  }

  /** The number of unsynced nodes. */
  get pending(): number {
    return this.#changed.size;
  }

  /** Takes a task's reference to a node, until `release`. Returns the node's number. */
  take(id: string): number {
    const node = this.#node(id);
    node.tasks++;
    return node.number;
  }

  /** Like `take`, for a node that already has a number. */
  hold(number: number): void {
    const node = this.#known.at(number);
    if (node === undefined) assert.fail(`no node has the number ${number}`);
    node.tasks++;
  }

  release(number: number): void {
    const node = this.#known.at(number);
    if (node === undefined) return;
    node.tasks--;
    if (node.tasks === 0 && !node.isSent) this.#changed.add(node);
  }

  numberOf(id: string): number | undefined {
    return this.#known.get(id)?.number;
  }

  idOf(number: number): string | undefined {
    return this.#known.at(number)?.id;
  }

  /** The node was stored, changed or removed. */
  changed(id: string): void {
    this.#changed.add(this.#node(id));
  }

  /** Marks all nodes as unsent, for a new thread. */
  forgetSent(): void {
    for (const node of this.#known.all()) {
      node.isSent = false;
      this.#changed.add(node);
    }
  }

  /** Sends up to `limit` changed nodes. `turn` is the number of the next scheduling pass. */
  sync(view: View, turn: number, limit: number, send: (message: ToPlacement) => void): void {
    let left = limit;
    for (const node of this.#changed) {
      if (left-- <= 0) return;
      this.#changed.delete(node);
      const stored = view.nodes.get(node.id);
      if (stored !== undefined) {
        node.isSent = true;
        send({ t: 'node', node: node.number, facts: nodeFacts(stored) });
        continue;
      }
      if (node.isSent) send({ t: 'nodeGone', node: node.number });
      node.isSent = false;
      if (node.tasks === 0) this.#known.delete(node, turn);
    }
  }

  passed(turn: number): void {
    this.#known.passed(turn);
  }

  #node(id: string): KnownNode {
    return (
      this.#known.get(id) ?? this.#known.add(id, (known) => ({ ...known, tasks: 0, isSent: false }))
    );
  }
}
