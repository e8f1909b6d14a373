/** The main side of the fences, which each controller thread sets for its own tasks. */
import { uptime } from 'node:os';
import type { FenceFailure, VolumeFence } from '../../../../shared/lanes/volumes.ts';
import type { Fence } from './core/lease-table.ts';

type AskThreads = (list: readonly VolumeFence[]) => readonly Promise<readonly FenceFailure[]>[];

export class ThreadFences {
  /** A new thread receives it before its tasks. */
  list: readonly VolumeFence[] = [];
  readonly #askThreads: AskThreads;

  constructor(askThreads: AskThreads) {
    this.#askThreads = askThreads;
  }

  set(fences: readonly Fence[]): void {
    // The uptime is read first, so that a pause between the two only shortens the leases.
    const offsetMs = uptime() * 1000 - performance.now();
    this.list = fences.map(({ untilMs, ...fence }) => ({
      ...fence,
      untilUptimeMs: untilMs === undefined ? undefined : untilMs + offsetMs,
    }));
  }

  /** Replaces all fences. Resolves with each volume's worst failure. */
  async enforce(fences: readonly Fence[]): Promise<ReadonlyMap<string, FenceFailure>> {
    this.set(fences);
    const failures = (await Promise.all(this.#askThreads(this.list))).flat();
    const sorted = failures.toSorted((a, b) => Number(a.isOpen) - Number(b.isOpen));
    return new Map(sorted.map((failure) => [failure.name, failure]));
  }
}
