/** Keeps the host's firewall open for the DNS queries of this engine's bridges, also after a firewall reload. */
import type { ExecutorLog } from '../../../../shared/host/tasks/output.ts';
import { letIn, shutOut } from './firewall.ts';
import type { Door } from './firewall-nftables.ts';

export const CHECK_PERIOD_MS = 15_000;

export type DnsFirewallOptions = {
  readonly log: Pick<ExecutorLog, 'warn'>;
  /** Whether a bridge still exists: another thread or worker may have removed it. */
  readonly hasInterface: (device: string) => boolean;
  readonly rules?: { readonly letIn: typeof letIn; readonly shutOut: typeof shutOut };
};

export class DnsFirewall {
  readonly #options: Required<DnsFirewallOptions>;
  /** By gateway. */
  readonly #doors = new Map<string, Door & { readonly device: string }>();
  readonly #timer = setInterval(() => void this.#check(), CHECK_PERIOD_MS).unref();
  /** Changes run one at a time, so that no rule is added twice. */
  #last: Promise<unknown> = Promise.resolve();
  #queued: Promise<boolean> | undefined;
  #problem = '';

  constructor(options: DnsFirewallOptions) {
    this.#options = { rules: { letIn, shutOut }, ...options };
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
    clearInterval(this.#timer);
  }

  /** Calls that wait together share one check. */
  #check(): Promise<boolean> {
    this.#queued ??= this.#enqueue(async () => {
      this.#queued = undefined;
      const { hasInterface, rules, log } = this.#options;
      for (const [gateway, { device }] of this.#doors) {
        if (!hasInterface(device)) this.#doors.delete(gateway);
      }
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
