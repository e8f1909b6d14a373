/** A node and what its tasks use of it, for planning moves. */
import type { NodeFacts, Profile } from '../../../../../shared/lanes/placement.ts';

/** What one task holds. */
export type Needs = Pick<Profile, 'nanoCpus' | 'memoryBytes' | 'generic' | 'hostPorts'>;

export class Host {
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

  hasRoom({ nanoCpus, memoryBytes, generic, hostPorts }: Needs): boolean {
    return (
      (nanoCpus === 0 || nanoCpus <= this.#nanoCpus) &&
      (memoryBytes === 0 || memoryBytes <= this.#memoryBytes) &&
      generic.every(({ kind, count }) => count <= (this.#generic.get(kind) ?? 0)) &&
      hostPorts.every((port) => (this.#ports.get(port) ?? 0) === 0)
    );
  }
}

export function add<Key>(counts: Map<Key, number>, key: Key, by: number): void {
  counts.set(key, (counts.get(key) ?? 0) + by);
}
