/**
 * Which silent nodes keep their tasks, and until when. When most nodes fall silent together, the manager's own
 * network is the likelier cause, and replacing their tasks would stop healthy containers.
 *
 * Pure: the time and the registry's census come in.
 */
import type { Census } from './registry.ts';

/** The messages of `shared/model/nodes/node-status.ts` name these times. */
export const HOLDS = {
  /** How long tasks are kept while no node of the outage returns. */
  outageMs: 300_000,
  /** How long the other nodes have once the first is back. */
  stragglerMs: 60_000,
  /** How long nodes that return wait for the others before they take new tasks. */
  gatherMs: 20_000,
} as const;

/** A single silent node says nothing about the manager's network. */
export const isMost = (silent: number, responsive: number): boolean =>
  silent >= 2 && silent > responsive;

export class Holds {
  /** Nodes that fell silent together and are still silent, with the time of detection. */
  readonly #outage = new Map<string, number>();
  /** The nodes of the outage that are now DOWN. */
  readonly #heldWithMost = new Set<string>();
  /** Nodes that are held only because no other node could run their tasks. */
  readonly #heldAlone = new Set<string>();
  #isMostSilent = false;
  /** When the first node of the outage returned. */
  #returnedMs: number | undefined;

  /**
   * Records the silent nodes. Nodes join the outage before their own deadlines, so one that needs
   * longer to reconnect than the rest is still covered.
   */
  observe({ silent, responsive }: Census, nowMs: number): void {
    this.#isMostSilent = isMost(silent.length + this.#heldWithMost.size, responsive);
    if (!this.#isMostSilent) return;
    for (const nodeId of silent) {
      if (this.#outage.has(nodeId)) continue;
      this.#outage.set(nodeId, nowMs);
      this.#returnedMs = undefined;
    }
  }

  /** Whether a node's silence is part of an outage of most nodes. */
  covers(nodeId: string): boolean {
    return this.#isMostSilent || this.#outage.has(nodeId);
  }

  /** Whether a node fell silent with most others and still is, whatever its stored status. */
  isInOutage(nodeId: string): boolean {
    return this.#outage.has(nodeId);
  }

  holdWithMost(nodeId: string, nowMs: number): void {
    if (!this.#outage.has(nodeId)) this.#outage.set(nodeId, nowMs);
    this.#heldWithMost.add(nodeId);
  }

  holdAlone(nodeId: string): void {
    this.#heldAlone.add(nodeId);
  }

  /** The node has registered or sent a heartbeat. */
  responsive(nodeId: string, nowMs: number): void {
    if (this.#outage.has(nodeId)) this.#returnedMs ??= nowMs;
    this.forget(nodeId);
  }

  forget(nodeId: string): void {
    this.#outage.delete(nodeId);
    this.#heldWithMost.delete(nodeId);
    this.#heldAlone.delete(nodeId);
    if (this.#outage.size === 0) this.#returnedMs = undefined;
  }

  /** Whether a node's hold ends now, provided that another node can run tasks. */
  isOver(nodeId: string, nowMs: number): boolean {
    const sinceMs = this.#outage.get(nodeId);
    if (sinceMs === undefined) return true;
    if (this.#returnedMs === undefined) return nowMs >= sinceMs + HOLDS.outageMs;
    return nowMs >= this.#returnedMs + HOLDS.stragglerMs;
  }

  /** The held nodes for which `isOver` is true. */
  due(nowMs: number): readonly string[] {
    return [...this.#heldAlone, ...this.#heldWithMost].filter((id) => this.isOver(id, nowMs));
  }
}
