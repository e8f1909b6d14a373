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
  /** The keys of the nodes that do not respond. They are tried after all others. */
  readonly silent?: ReadonlySet<string>;
  readonly localFirst: boolean;
  /** The round-robin counter, incremented per connection. */
  readonly turn: number;
  readonly nowMs: number;
};

const weightOf = (backend: Backend): number => (backend.to === 'task' ? 1 : backend.weight);

function preferring(
  all: readonly Backend[],
  isBetter: (backend: Backend) => boolean,
): readonly Backend[] {
  const better = all.filter(isBetter);
  return better.length > 0 ? better : all;
}

/** The next backend to try; undefined when all have been tried. */
export function choose({ backends, tried, suspects, silent, localFirst, turn, nowMs }: Question) {
  const left = backends.filter(({ key }) => !tried.has(key));
  const responding = preferring(left, ({ key }) => silent?.has(key) !== true);
  const able = preferring(responding, ({ key }) => !suspects.has(key, nowMs));
  const among = localFirst ? preferring(able, ({ to }) => to === 'task') : able;
  const total = among.reduce((sum, backend) => sum + weightOf(backend), 0);
  let at = total === 0 ? 0 : turn % total;
  return among.find((backend) => {
    at -= weightOf(backend);
    return at < 0;
  });
}
