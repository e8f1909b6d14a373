/** What the nodes have at the sources of bind mounts. The leader asks when it needs to know, and stores nothing. */
import type { PathState } from '../../../../shared/model/data/host-paths.ts';

/** By path, then by node ID. A node that has not answered is absent. */
export type PathFindings = ReadonlyMap<string, ReadonlyMap<string, PathState>>;

export type KnownPaths = Pick<PathSurvey, 'known'>;

/** While a task waits, a user may create or delete the path. */
const REPEAT_MS = 5000;

export class PathSurvey {
  /** Called when `known` may give another answer. */
  onChange: () => void = () => undefined;
  readonly #ask: (paths: readonly string[]) => Promise<PathFindings>;
  #findings = new Map<string, ReadonlyMap<string, PathState>>();
  /** The paths that `known` was called with since the last round began. */
  #wanted = new Set<string>();
  #timer: NodeJS.Timeout | undefined;
  #isAsking = false;

  /** @param ask must not reject */
  constructor(ask: (paths: readonly string[]) => Promise<PathFindings>) {
    this.#ask = ask;
  }

  async examine(paths: readonly string[]): Promise<PathFindings> {
    const found = await this.#ask(paths);
    for (const [path, states] of found)
      if (this.#findings.has(path)) this.#findings.set(path, states);
    return found;
  }

  /** Undefined until the nodes have been asked, which this call brings about. */
  known(path: string): ReadonlyMap<string, PathState> | undefined {
    this.#wanted.add(path);
    const states = this.#findings.get(path);
    if (states === undefined) this.#schedule(0);
    return states;
  }

  /** Adds what a node has answered after its round ended, unless it has answered a later round. */
  addLate(nodeId: string, answer: ReadonlyMap<string, PathState>): void {
    let hasChanged = false;
    for (const [path, state] of answer) {
      const states = this.#findings.get(path);
      if (states === undefined || states.has(nodeId)) continue;
      this.#findings.set(path, new Map(states).set(nodeId, state));
      hasChanged = true;
    }
    if (hasChanged) this.onChange();
  }

  stop(): void {
    clearTimeout(this.#timer);
    this.#findings.clear();
    this.#wanted.clear();
    this.onChange = () => undefined;
  }

  #schedule(delayMs: number): void {
    if (this.#isAsking) return;
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => void this.#round(), delayMs).unref();
  }

  async #round(): Promise<void> {
    const paths = [...this.#wanted];
    this.#wanted = new Set();
    if (paths.length === 0) return this.#findings.clear();
    this.#isAsking = true;
    this.#findings = new Map(await this.#ask(paths));
    this.#isAsking = false;
    this.#schedule(REPEAT_MS);
    // Each task that still waits calls `known` again.
    this.onChange();
  }
}
