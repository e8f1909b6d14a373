/**
 * Caches which nodes are available, counting uncommitted writes too. With many nodes each lookup is
 * a CPU cache miss, so results are reused until any node is written.
 */
import { grownInt32 } from '../../../../shared/kit/columns.ts';
import type { View } from '../../../cluster/store/view.ts';
import { isAvailable } from '../../../../shared/model/nodes/node-status.ts';

export class PlacementVerdicts {
  /** The edition of the node table that the results are valid for. */
  #edition: object | undefined;
  /** Incremented for each edition. */
  #epoch = 0;
  /** By node number: the epoch in which it was found available; 0 for never. */
  #foundIn = new Int32Array(0);

  /** Whether a node may be given tasks. `number` must be stable while the node is stored. */
  isAvailable(head: View, number: number, id: string): boolean {
    const { edition } = head.nodes;
    if (edition !== this.#edition) {
      this.#edition = edition;
      this.#epoch++;
    }
    if (this.#foundIn[number] === this.#epoch) return true;
    const node = head.nodes.get(id);
    if (node === undefined || !isAvailable(node)) return false;
    this.#foundIn = grownInt32(this.#foundIn, number);
    this.#foundIn[number] = this.#epoch;
    return true;
  }
}
