/** The result of a search for a service's tasks: one node per task, in the order found. */
import { Int32List } from '../../../shared/kit/columns.ts';
import type { GenericClaim } from '../../../shared/model/placement/profile.ts';

export class Picks {
  readonly nodes = new Int32List();
  /** For each task, the index of the `Tally` entry (service and node) that already counts it. */
  readonly entries = new Int32List();
  /** The generic resources that each task gets. Empty if the tasks request none. */
  readonly claims: (readonly GenericClaim[])[] = [];

  get length(): number {
    return this.nodes.length;
  }

  add(node: number, entry: number): void {
    this.nodes.push(node);
    this.entries.push(entry);
  }

  clear(): void {
    this.nodes.clear();
    this.entries.clear();
    if (this.claims.length > 0) this.claims.length = 0;
  }
}
