/** Keeps the host's WireGuard interface in step with the peers that the leader sends (rules TUN3, WG1 to WG3). */
import { whyOf } from '../../shared/kit/why.ts';
import type { WireGuardKeys } from '../../shared/lanes/mesh.ts';
import type { MachineTable } from '../../shared/model/networks/machine-table.ts';
import { distinctPeers, wireGuardConfig } from './core/wireguard-config.ts';
import { HostWireGuardDevice, type WireGuardDevice } from './wireguard-device.ts';

/** How often a failed update is retried. */
const RETRY_PERIOD_MS = 2000;
/** How often a deleted interface is noticed. */
const CHECK_PERIOD_MS = 10_000;

export type WireGuardOptions = {
  readonly table: MachineTable;
  /** Whether the table is from the state directory, and so may be older than the interface. */
  readonly isRestored: () => boolean;
  readonly onProblem: (problem: string) => void;
  readonly device?: WireGuardDevice;
};

export class WireGuard {
  readonly #options: WireGuardOptions;
  #device: WireGuardDevice | undefined;
  #keys: WireGuardKeys | undefined;
  /** The address and configuration that the interface was last given. */
  #applied = '';
  #problem = '';
  #settled = Promise.resolve();
  #isQueued = false;
  #mustCheck = false;
  #isClosed = false;
  #retry: NodeJS.Timeout | undefined;
  readonly #timer = setInterval(() => void this.check(), CHECK_PERIOD_MS).unref();

  constructor(options: WireGuardOptions) {
    this.#options = options;
    this.#device = options.device;
  }

  setKeys(keys: WireGuardKeys): Promise<void> {
    this.#keys = keys;
    return this.update();
  }

  /** As `update`, and creates the interface again if it is gone. */
  check(): Promise<void> {
    this.#mustCheck = true;
    return this.update();
  }

  /** Applies the table. Never rejects; calls during an update lead to one more. */
  update(): Promise<void> {
    if (!this.#isQueued) this.#settled = this.#updateAfter(this.#settled);
    this.#isQueued = true;
    return this.#settled;
  }

  /** The interface stays, so that traffic continues without this process. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
    clearTimeout(this.#retry);
  }

  /** Removes the interface, which has the node's private key, unless it is another worker's. Never rejects. */
  async forget(): Promise<void> {
    const publicKey = this.#keys?.publicKey;
    this.#keys = undefined;
    await this.#settled;
    try {
      const device = (this.#device ??= new HostWireGuardDevice());
      if (publicKey === undefined || !device.hasNamespace() || !(await device.exists())) return;
      // A table from the state directory may be from before the last renewal of the key.
      const keys = [this.#options.table.own?.publicKey, await device.publicKey()];
      if (keys.includes(publicKey)) await device.remove();
    } catch (error) {
      if (this.#device?.hasNamespace() === true) this.#options.onProblem(whyOf(error));
    }
  }

  async #updateAfter(earlier: Promise<void>): Promise<void> {
    await earlier;
    clearTimeout(this.#retry);
    const mustCheck = this.#mustCheck;
    this.#isQueued = false;
    this.#mustCheck = false;
    try {
      await this.#apply(mustCheck);
      this.#problem = '';
    } catch (error) {
      this.#applied = '';
      // The last encrypted network was removed meanwhile.
      if (this.#device?.hasNamespace() === false) return;
      const problem = whyOf(error);
      if (problem !== this.#problem) this.#options.onProblem(problem);
      this.#problem = problem;
      if (!this.#isClosed)
        this.#retry = setTimeout(() => void this.update(), RETRY_PERIOD_MS).unref();
    }
  }

  async #apply(mustCheck: boolean): Promise<void> {
    const { table } = this.#options;
    const { own } = table;
    if (own === undefined || this.#keys === undefined || this.#isClosed) return;
    const { publicKey, privateKey } = this.#keys;
    const isRestored = this.#options.isRestored();
    const peers = distinctPeers(own, table.peers());
    const device = (this.#device ??= new HostWireGuardDevice());
    // Another key is that of another worker of this host, or this node's last one, which peers still expect.
    const isOurs = own.publicKey === publicKey || own.publicKey === '';
    if (!isOurs || !device.hasNamespace()) {
      this.#applied = '';
      return;
    }
    const config = wireGuardConfig(privateKey, peers);
    const wanted = `${own.address}\n${config}`;
    if (wanted === this.#applied && !mustCheck) return;
    const exists = await device.exists();
    if (exists && (isRestored || wanted === this.#applied)) return;
    if (own.publicKey === '') {
      if (exists) await device.remove();
    } else if (exists || peers.length > 0) {
      if (!exists) await device.create();
      await device.configure(own.address, config);
    }
    this.#applied = wanted;
  }
}
