/** Which companions this node cannot connect to. Their port is closed on most swarms, and the engine's own is open. */
import type { Peer, Peers } from './peers.ts';

const PROBE_EVERY_MS = 5000;

export class CompanionPaths {
  readonly #peers: Pick<Peers, 'isConnected' | 'connect'>;
  readonly #triedMs = new Map<string, number>();

  constructor(peers: Pick<Peers, 'isConnected' | 'connect'>) {
    this.#peers = peers;
  }

  /** Whether to try the companion before the engine. An unreachable one is probed without a client waiting. */
  isPreferred(peer: Peer, nowMs: number): boolean {
    if (this.#peers.isConnected(peer.address)) this.#triedMs.delete(peer.address);
    const triedMs = this.#triedMs.get(peer.address);
    if (triedMs === undefined) return true;
    if (nowMs - triedMs >= PROBE_EVERY_MS) {
      this.#triedMs.set(peer.address, nowMs);
      this.#peers.connect(peer);
    }
    return false;
  }

  failed({ address }: Peer, nowMs: number): void {
    if (!this.#peers.isConnected(address)) this.#triedMs.set(address, nowMs);
  }
}
