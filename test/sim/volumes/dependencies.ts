/** The `depends_on` of a random run. `web` needs `db`, each with its own volumes; the seed draws the rest. */
import type { Choices } from '../leader/choices.ts';
import { needing } from '../stop-order.ts';
import type { Options } from './cluster.ts';

const STACK = { 'com.docker.stack.namespace': 'shop' };

export class Dependencies {
  /** Whether the stack has `copies`, so that volumes on one node move together (VMOV14). */
  readonly hasStackCopies: boolean;
  readonly #needs = new Map<string, readonly string[]>();

  constructor(random: Choices, others: readonly string[]) {
    // Each service needs only earlier ones.
    const order = ['db', 'web'];
    this.hasStackCopies = random.chance(50);
    for (const name of others) order.splice(random.below(order.length + 1), 0, name);
    for (const [at, name] of order.entries()) {
      const needs = (other: string): boolean =>
        (name === 'web' && other === 'db') || random.chance(40);
      this.#needs.set(name, order.slice(0, at).filter(needs));
    }
  }

  optionsOf(name: string): Options {
    return { serviceLabels: { ...STACK, ...needing(...(this.#needs.get(name) ?? [])) } };
  }
}
