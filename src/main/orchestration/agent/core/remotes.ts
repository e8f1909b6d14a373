/** A node's known managers, weighted by past results, for choosing the next one to try (AGT2). */
import type { Peer } from '../../../../shared/wire/gen/types.ts';

export const REMOTES = { success: 10, failure: -10, weightMax: 256, bias: 0.001 } as const;

const clip = (weight: number): number =>
  Math.max(-REMOTES.weightMax, Math.min(REMOTES.weightMax, weight));

export class Remotes {
  readonly #weights = new Map<string, { readonly peer: Peer; weight: number }>();

  constructor(peers: readonly Peer[] = []) {
    for (const peer of peers) this.observe(peer, REMOTES.success);
  }

  get size(): number {
    return this.#weights.size;
  }

  /** All peers, sorted by node ID. */
  peers(): Peer[] {
    return [...this.#weights.values()]
      .map(({ peer }) => peer)
      .toSorted((a, b) => (a.nodeId < b.nodeId ? -1 : Number(a.nodeId > b.nodeId)));
  }

  /** Moves a manager's weight halfway to the observation, adding the manager if it is new. */
  observe(peer: Peer, observation: number): void {
    const known = this.#weights.get(peer.addr);
    const before = known?.weight ?? 0;
    const weight = clip(Math.ceil(0.5 * observation + 0.5 * before));
    this.#weights.set(peer.addr, { peer, weight });
  }

  /** Like `observe`, but ignores an unknown manager. */
  observeIfKnown(address: string, observation: number): void {
    const known = this.#weights.get(address);
    if (known !== undefined) this.observe(known.peer, observation);
  }

  /** Forgets all other addresses; returns whether anything changed. */
  keep(addresses: ReadonlySet<string>): boolean {
    const before = this.#weights.size;
    for (const address of this.#weights.keys()) {
      if (!addresses.has(address)) this.#weights.delete(address);
    }
    return this.#weights.size !== before;
  }

  /** Forgets all addresses of a node. */
  forget(nodeId: string): void {
    for (const [address, { peer }] of this.#weights) {
      if (peer.nodeId === nodeId) this.#weights.delete(address);
    }
  }

  /**
   * Picks a manager at random by weight; undefined if there is none. Excludes the node ID `except`
   * and the addresses in `tried`.
   */
  select(
    unit: () => number,
    except?: string,
    tried: ReadonlySet<string> = new Set(),
  ): Peer | undefined {
    const meant = [...this.#weights.values()].filter(
      ({ peer }) => peer.nodeId !== except && !tried.has(peer.addr),
    );
    const all = meant.map(({ peer, weight }) => ({
      peer,
      share: Math.max(0, weight) + REMOTES.bias,
    }));
    let at = unit() * all.reduce((sum, { share }) => sum + share, 0);
    for (const { peer, share } of all) {
      at -= share;
      if (at < 0) return peer;
    }
    return all.at(-1)?.peer;
  }
}
