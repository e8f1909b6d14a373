/** Keeps the host's firewall open for the DNS queries of this engine's bridges, also after a firewall reload. */
import { hasLegacyTable, watchNftables } from '../../../../../shared/host/firewall-changes.ts';
import type { ExecutorLog } from '../../../../../shared/host/tasks/output.ts';
import { letIn, shutOut } from './firewall.ts';
import type { Door } from './firewall-nftables.ts';

export const CHECK_PERIOD_MS = 15_000;
const FOREIGN_TABLES = /^(?!skein_)/;

export type DnsFirewallOptions = {
  readonly log: Pick<ExecutorLog, 'warn'>;
  /** Whether a bridge still exists: another thread or worker may have removed it. */
  readonly hasInterface: (device: string) => boolean;
  readonly rules?: {
    readonly letIn: typeof letIn;
    readonly shutOut: typeof shutOut;
    readonly watch?: typeof watchNftables;
  };
};

export class DnsFirewall {
  readonly #options: Required<DnsFirewallOptions>;
  /** By gateway. */
  readonly #doors = new Map<string, Door & { readonly device: string }>();
  readonly #timer = setInterval(() => this.#checkUnwatched(), CHECK_PERIOD_MS).unref();
  /** Changes run one at a time, so that no rule is added twice. */
  #last: Promise<unknown> = Promise.resolve();
  #queued: Promise<boolean> | undefined;
  #problem = '';
  #watch: Disposable | undefined;
  #isClosed = false;

  constructor(options: DnsFirewallOptions) {
    this.#options = { rules: { letIn, shutOut, watch: watchNftables }, ...options };
  }

  /** Resolves with whether the firewall lets the queries in. */
  open(door: Door, device: string): Promise<boolean> {
    this.#doors.set(door.gateway, { ...door, device });
    return this.#check();
  }

  /** Removes the rules of a bridge that is gone. */
  async remove(door: Door): Promise<void> {
    this.#doors.delete(door.gateway);
    const problem = await this.#enqueue(() => this.#options.rules.shutOut(door));
    const text = 'cannot remove the firewall rule for DNS';
    if (problem !== '') this.#options.log.warn({ gateway: door.gateway, problem }, text);
  }

  /** Stops checking. The rules stay, as the containers do. */
  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#updateWatch();
  }

  #updateWatch(): void {
    if (this.#doors.size > 0 && !this.#isClosed) {
      this.#watch ??= this.#options.rules.watch?.(FOREIGN_TABLES, () => void this.#check());
    } else {
      this.#watch?.[Symbol.dispose]();
      this.#watch = undefined;
    }
  }

  /** Retries after a failure, and finds the changes that the kernel does not announce. */
  #checkUnwatched(): void {
    const isWatched =
      this.#watch !== undefined && process.getuid?.() === 0 && !hasLegacyTable('ip');
    if (!isWatched || this.#problem !== '') void this.#check();
  }

  /** Calls that wait together share one check. */
  #check(): Promise<boolean> {
    this.#queued ??= this.#enqueue(async () => {
      this.#queued = undefined;
      const { hasInterface, rules, log } = this.#options;
      for (const [gateway, { device }] of this.#doors) {
        if (!hasInterface(device)) this.#doors.delete(gateway);
      }
      this.#updateWatch();
      const problem = this.#doors.size === 0 ? '' : await rules.letIn(...this.#doors.values());
      const isNew = problem !== '' && problem !== this.#problem;
      if (isNew) log.warn({ problem }, 'cannot allow DNS queries of containers in the firewall');
      this.#problem = problem;
      return problem === '';
    });
    return this.#queued;
  }

  #enqueue<T>(change: () => Promise<T>): Promise<T> {
    const result = this.#last.then(change, change);
    this.#last = result;
    return result;
  }
}
