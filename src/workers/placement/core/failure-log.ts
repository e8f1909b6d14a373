/**
 * Records task failures per node and *shape* (one version of a service). A node with five or more
 * failures in the last five minutes is *tainted*: it is chosen only if no node with fewer failures
 * can take the task. The caller supplies the time.
 */

const WINDOW_MS = 5 * 60_000;
/** A node with this many recent failures of a service version is tainted: it is chosen last. */
const TAINT_FAILURES = 5;
/** How many failures are kept per service version and node: enough to compare failing nodes. */
const KEPT_MAX = 100;

/** A node, and its number of recent task failures. */
type TaintedNode = readonly [node: number, failures: number];

const NO_NODES: readonly TaintedNode[] = [];

export class FailureLog {
  readonly #times = new Map<number, Map<number, number[]>>();

  record(shape: number, node: number, atMs: number): void {
    const ofShape = this.#times.get(shape) ?? new Map<number, number[]>();
    this.#times.set(shape, ofShape);
    const times = ofShape.get(node) ?? [];
    ofShape.set(node, times);
    times.push(atMs);
    if (times.length > KEPT_MAX) times.shift();
  }

  /** Whether any task failure is recorded for this service version. */
  knows(shape: number): boolean {
    return this.#times.size > 0 && this.#times.has(shape);
  }

  /**
   * Returns the nodes on which this service version has recently failed at least `TAINT_FAILURES`
   * times, with their failure counts. Drops the failures that are older than `WINDOW_MS`.
   */
  tainted(shape: number, nowMs: number): readonly TaintedNode[] {
    const ofShape = this.#times.get(shape);
    if (ofShape === undefined) return NO_NODES;
    const tainted: TaintedNode[] = [];
    for (const [node, times] of ofShape) {
      const recent = times.filter((atMs) => atMs > nowMs - WINDOW_MS);
      if (recent.length === 0) ofShape.delete(node);
      else ofShape.set(node, recent);
      if (recent.length >= TAINT_FAILURES) tainted.push([node, recent.length]);
    }
    return tainted;
  }

  forgetShape(shape: number): void {
    this.#times.delete(shape);
  }

  forgetNode(node: number): void {
    for (const ofShape of this.#times.values()) ofShape.delete(node);
  }
}
