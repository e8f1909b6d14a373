/** Makes new connections to the proxy's ports wait while its node restarts (EDG15). */
import { setTimeout as sleep } from 'node:timers/promises';
import type { EdgeListener } from '../../shared/wire/gen/edge.ts';
import { Nftables } from '../../shared/host/nftables.ts';
import { RestartHold } from '../../shared/host/peers/restart-hold.ts';

/** For the handshakes that began before the kernel dropped new connections. */
const HANDSHAKE_MS = 200;

export class ListenerHold {
  readonly #nftables = new Nftables();
  readonly #hold: RestartHold;
  #open: readonly EdgeListener[] = [];

  constructor(nodeId: string, onProblem: (problem: string) => void) {
    this.#hold = new RestartHold({
      nftables: this.#nftables,
      nodeId,
      purpose: 'restart_http',
      endpoints: () =>
        this.#open.map(({ host, port }) => ({ protocol: 'tcp', address: host, port })),
      isComplete: () => this.#open.length > 0,
      onProblem,
    });
  }

  update(listeners: readonly EdgeListener[]): void {
    this.#open = listeners.filter(({ error }) => error === '');
    this.#hold.update();
  }

  /** Call before the listeners close for a restart. */
  async beforeRestart(): Promise<void> {
    if (await this.#hold.beforeClose()) await sleep(HANDSHAKE_MS);
  }

  async close(isBackSoon: boolean): Promise<void> {
    await (isBackSoon ? this.#hold.keep() : this.#hold.remove());
    await this.#nftables.close();
  }
}
