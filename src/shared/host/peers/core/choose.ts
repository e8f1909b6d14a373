/** Weighted round robin over backends (MSH1 and MSH2). Pure. */
import type { Backend } from './backends.ts';

/** How long a backend that failed a connection is skipped, if there are others. */
export const SUSPECT_MS = 5000;

export class Suspects {
  readonly #untilMs = new Map<string, number>();

  mark(key: string, nowMs: number): void {
    // Drop expired entries, or the map would grow with every task.
    for (const [known, untilMs] of this.#untilMs) {
      if (untilMs > nowMs) break;
      this.#untilMs.delete(known);
    }
    this.#untilMs.delete(key);
    this.#untilMs.set(key, nowMs + SUSPECT_MS);
  }

  clear(key: string): void {
    this.#untilMs.delete(key);
  }

  has(key: string, nowMs: number): boolean {
    return (this.#untilMs.get(key) ?? 0) > nowMs;
  }
}

export type Question = {
  readonly backends: readonly Backend[];
  /** The keys of the backends that have been tried. */
  readonly tried: ReadonlySet<string>;
  readonly suspects: Suspects;
  readonly localFirst: boolean;
  /** The round-robin counter, incremented per connection. */
  readonly turn: number;
  readonly nowMs: number;
};

const weightOf = (backend: Backend): number => (backend.to === 'task' ? 1 : backend.weight);

/** The next backend to try; undefined when all have been tried. */
export function choose({ backends, tried, suspects, localFirst, turn, nowMs }: Question) {
  const left = backends.filter(({ key }) => !tried.has(key));
  const trusted = left.filter(({ key }) => !suspects.has(key, nowMs));
  const able = trusted.length > 0 ? trusted : left;
  const local = localFirst ? able.filter(({ to }) => to === 'task') : [];
  const among = local.length > 0 ? local : able;
  const total = among.reduce((sum, backend) => sum + weightOf(backend), 0);
  let at = total === 0 ? 0 : turn % total;
  return among.find((backend) => {
    at -= weightOf(backend);
    return at < 0;
  });
}
