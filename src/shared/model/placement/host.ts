/** A node and what its tasks use of it, for predicting and explaining the scheduler's decisions. */
import type { NodeFacts, Profile } from './profile.ts';
import { type Capacity, type FilterName, FILTERS, type Requirements } from './filters.ts';

/** What one task holds. */
type Needs = Pick<Profile, 'nanoCpus' | 'memoryBytes' | 'generic' | 'hostPorts'>;

/** As a `Capacity` it has only one node, and ignores the number. */
export class Host implements Capacity {
  readonly facts: NodeFacts;
  /** Tasks that are meant to run here, of all services but jobs. */
  tasks = 0;
  #nanoCpus: number;
  #memoryBytes: number;
  readonly #generic = new Map<string, number>();
  readonly #ports: Map<number, number>;

  /** @param ports the number of users of each host port, which the nodes of one host share */
  constructor(facts: NodeFacts, ports = new Map<number, number>()) {
    this.facts = facts;
    this.#nanoCpus = facts.nanoCpus;
    this.#memoryBytes = facts.memoryBytes;
    this.#ports = ports;
    for (const { kind, names, count } of facts.generic)
      add(this.#generic, kind, names.length + count);
  }

  get id(): string {
    return this.facts.subject.id;
  }

  /** @param by -1 releases */
  hold({ nanoCpus, memoryBytes, generic, hostPorts }: Needs, by: 1 | -1): void {
    this.#nanoCpus -= by * nanoCpus;
    this.#memoryBytes -= by * memoryBytes;
    for (const { kind, count } of generic) add(this.#generic, kind, -by * count);
    for (const port of hostPorts) add(this.#ports, port, by);
  }

  /**
   * The filters that keep such a task off this node, in their order.
   *
   * @param replicas the tasks of its service that are here
   */
  refusals(task: Requirements, replicas = 0): readonly FilterName[] {
    const rest = { nodes: this, node: 0, replicas };
    return FILTERS.filter((row) =>
      row.asks === 'node' ? !row.passes(this.facts, task) : !row.passes(rest, task),
    ).map(({ name }) => name);
  }

  freeNanoCpus(): number {
    return this.#nanoCpus;
  }

  freeMemoryBytes(): number {
    return this.#memoryBytes;
  }

  freeGeneric(_node: number, kind: string): number {
    return this.#generic.get(kind) ?? 0;
  }

  portsFree(_node: number, hostPorts: readonly number[]): boolean {
    return hostPorts.every((port) => (this.#ports.get(port) ?? 0) === 0);
  }
}

export function add<Key>(counts: Map<Key, number>, key: Key, by: number): void {
  counts.set(key, (counts.get(key) ?? 0) + by);
}
