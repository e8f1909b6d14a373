/** The nftables tables that are named after this node: the guard of the tunnel ports (MSH19), and obsolete ones. */
import { KernelTables } from '../../shared/host/netlink.ts';
import { type Nftables, tableName } from '../../shared/host/nftables.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { type LogMessage, logMessage } from '../../shared/lanes/common.ts';
import type { Sender } from '../../shared/lanes/lane.ts';
import { OLD_RULES_MS } from './old-standby.ts';
import { TunnelGuard } from './tunnel-guard.ts';

/** When Skein 0.3 stops, it leaves tables that make clients wait for the next process. They work for this long. */
const OBSOLETE = { purposes: ['restart', 'restart_http'], afterMs: OLD_RULES_MS } as const;
const NO_GUARD =
  "cannot write nftables rules; this host's containers can reach the tunnel ports of all nodes";

export type HostRulesOptions = {
  readonly nodeId: string;
  readonly runsContainers: boolean;
  readonly nftables: Nftables;
  readonly lane: Sender<LogMessage>;
};

export class HostRules {
  readonly #options: HostRulesOptions;
  readonly #guard: TunnelGuard | undefined;
  readonly #cleanup = setTimeout(() => void this.#deleteObsolete(), OBSOLETE.afterMs).unref();

  constructor(options: HostRulesOptions) {
    const { nftables, nodeId, runsContainers } = options;
    this.#options = options;
    if (runsContainers)
      this.#guard = new TunnelGuard(nftables, nodeId, (problem) => this.#warn(NO_GUARD, problem));
  }

  /** Resolves when the containers of a new bridge may start. */
  async update(): Promise<void> {
    await this.#guard?.update();
  }

  async close(hasLeft: boolean): Promise<void> {
    clearTimeout(this.#cleanup);
    await this.#guard?.close(hasLeft);
    if (hasLeft) await this.#deleteObsolete();
  }

  async #deleteObsolete(): Promise<void> {
    const { nftables, nodeId } = this.#options;
    const kernel = new KernelTables();
    try {
      for (const purpose of OBSOLETE.purposes) {
        const name = tableName('inet', purpose, nodeId);
        if (kernel.has(name)) await nftables.delete(name);
      }
    } catch (error) {
      this.#warn('cannot delete the nftables tables of an earlier version', whyOf(error));
    } finally {
      kernel.close();
    }
  }

  #warn(text: string, reason: string): void {
    this.#options.lane.send(logMessage('warn', text, { reason }));
  }
}
