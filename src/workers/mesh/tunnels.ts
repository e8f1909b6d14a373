/**
 * Programs the kernel's VXLAN tunnels with the host of each container (SPEC.md, rules TUN1 to TUN5 and TUN10). The
 * leader sends all entries, so the kernel learns nothing from packets and broadcasts nothing.
 */
import { delegateRun } from '../../shared/host/delegated-run.ts';
import { RunError } from '../../shared/host/run.ts';
import { whyOf } from '../../shared/kit/why.ts';
import type { WireGuardKeys } from '../../shared/lanes/mesh.ts';
import type { HostTask } from '../../shared/model/networks/host-tasks.ts';
import { MachineTable, type TableChanges } from '../../shared/model/networks/machine-table.ts';
import type { NetworkChanges } from '../../shared/wire/gen/routes.ts';
import { type KernelRoutes, TunnelRoutes } from './core/tunnel-routes.ts';
import { WireGuard } from './wireguard.ts';

/** A batch may have an entry for each container of a large network. */
const TIMEOUT_MS = 120_000;
/** The delay from a change until the kernel's entries are read. It grows with them, which bounds its share of time. */
const AUDIT = { minimumMs: 5000, msPerEntry: 10 } as const;

type Tunnel = {
  device: string;
  readonly routes: TunnelRoutes;
  /** The running update. The next one waits for it. */
  settled: Promise<void>;
  isWaiting: boolean;
  /** Whether the next update starts by reading the kernel's entries. */
  mustRead: boolean;
  /** Counts the calls of `join`, each of which may follow the creation of a new device. */
  joins: number;
  audit?: NodeJS.Timeout | undefined;
};

export type TunnelsOptions = {
  /** Called when the kernel cannot be programmed. */
  readonly onProblem: (device: string, problem: string) => void;
  /** Called when this host's containers can reach a task of another host, and when they no longer can. */
  readonly onReachable: (entry: HostTask, isReachable: boolean) => void;
  readonly run?: typeof delegateRun;
};

export class Tunnels {
  readonly #options: TunnelsOptions;
  readonly #table = new MachineTable();
  /** By network. */
  readonly #tunnels = new Map<string, Tunnel>();
  /** The table is from the state directory: it only adds to the kernel's entries (TUN5). */
  #isRestored = false;
  #isClosed = false;
  readonly #wireGuard = new WireGuard({
    table: this.#table,
    isRestored: () => this.#isRestored,
    onProblem: (problem) => this.#options.onProblem('WireGuard', problem),
  });

  constructor(options: TunnelsOptions) {
    this.#options = options;
  }

  get table(): MachineTable {
    return this.#table;
  }

  setKeys(keys: WireGuardKeys): void {
    void this.#wireGuard.setKeys(keys);
  }

  async close(isLeaving: boolean): Promise<void> {
    this.#isClosed = true;
    for (const { audit } of this.#tunnels.values()) clearTimeout(audit);
    this.#wireGuard.close();
    if (isLeaving) await this.#wireGuard.forget();
  }

  merge(message: NetworkChanges, isRestored: boolean): TableChanges {
    const isFresh = message.complete || isRestored || this.#isRestored;
    this.#isRestored = isRestored;
    const changes = this.#table.merge(message);
    const { added, removed, hasHostChanged } = changes.remote;
    for (const entry of removed) this.#set(entry, false);
    for (const entry of added) this.#set(entry, true);
    for (const [networkId, tunnel] of this.#tunnels) {
      tunnel.mustRead ||= isFresh;
      this.#settle(networkId, tunnel);
    }
    if (isFresh || hasHostChanged) void this.#wireGuard.update();
    return changes;
  }

  /** Sets the tunnel device of the network's bridge; empty if it has none. */
  join(networkId: string, device: string): void {
    if (device === '') this.#forget(networkId);
    else {
      const tunnel = this.#tunnels.get(networkId) ?? this.#add(networkId, device);
      tunnel.device = device;
      tunnel.mustRead = true;
      tunnel.joins += 1;
      this.#settle(networkId, tunnel);
    }
    void this.#wireGuard.check();
  }

  #add(networkId: string, device: string): Tunnel {
    const routes = new TunnelRoutes();
    const settled = Promise.resolve();
    const tunnel = { device, routes, settled, isWaiting: false, mustRead: true, joins: 0 };
    this.#tunnels.set(networkId, tunnel);
    for (const entry of this.#table.entries(networkId)) this.#set(entry, true);
    return tunnel;
  }

  #forget(networkId: string): void {
    clearTimeout(this.#tunnels.get(networkId)?.audit);
    if (!this.#tunnels.delete(networkId)) return;
    for (const entry of this.#table.entries(networkId)) this.#options.onReachable(entry, false);
  }

  #set(entry: HostTask, isPresent: boolean): void {
    const tunnel = this.#tunnels.get(entry.host.networkId);
    if (tunnel === undefined) return;
    tunnel.routes.set(entry, isPresent);
    this.#options.onReachable(entry, isPresent);
  }

  /** Changes that arrive during an update are combined into one further update. */
  #settle(networkId: string, tunnel: Tunnel): void {
    if (tunnel.isWaiting || this.#isClosed) return;
    tunnel.isWaiting = true;
    tunnel.settled = this.#program(networkId, tunnel);
  }

  async #program(networkId: string, tunnel: Tunnel): Promise<void> {
    await tunnel.settled;
    tunnel.isWaiting = false;
    const { device, routes, mustRead, joins } = tunnel;
    const isListed = (): boolean =>
      this.#table.has(networkId) && this.#tunnels.get(networkId) === tunnel;
    try {
      tunnel.mustRead = false;
      if (mustRead && isListed()) routes.compareWith(await this.#read(device));
      if (!isListed()) {
        tunnel.mustRead = true;
        return;
      }
      const { bridge, ip } = routes.takeCommands(device, this.#isRestored);
      if (bridge.length > 0) await this.#execute('bridge', ['-force', '-batch', '-'], bridge);
      if (ip.length > 0) await this.#execute('ip', ['-force', '-batch', '-'], ip);
      if (bridge.length + ip.length > 0 && !mustRead) this.#auditLater(networkId, tunnel);
    } catch (error) {
      tunnel.mustRead = true;
      const problem = whyOf(error);
      // The device was removed with its bridge. `join` is called when the bridge is created again.
      if (!/Cannot find device/.test(problem)) this.#options.onProblem(device, problem);
      else if (this.#tunnels.get(networkId) === tunnel && tunnel.joins === joins)
        this.#forget(networkId);
    }
  }

  /** Other programs, and other workers of this engine, may change the kernel's entries too. */
  #auditLater(networkId: string, tunnel: Tunnel): void {
    if (this.#isClosed) return;
    const audit = (): void => {
      tunnel.audit = undefined;
      tunnel.mustRead = true;
      this.#settle(networkId, tunnel);
    };
    const delayMs = Math.max(AUDIT.minimumMs, tunnel.routes.size * AUDIT.msPerEntry);
    tunnel.audit ??= setTimeout(audit, delayMs).unref();
  }

  async #read(device: string): Promise<KernelRoutes> {
    const [forwarding, neighbours] = await Promise.all([
      this.#execute('bridge', ['fdb', 'show', 'dev', device]),
      this.#execute('ip', ['neigh', 'show', 'dev', device, 'nud', 'permanent']),
    ]);
    return {
      machines: pairs(forwarding, /^(\S+) dst (\S+) /gm),
      containers: pairs(neighbours, /^(\S+) lladdr (\S+) /gm),
    };
  }

  async #execute(
    command: string,
    args: readonly string[],
    lines: readonly string[] = [],
  ): Promise<string> {
    const input = lines.map((line) => `${line}\n`).join('');
    try {
      return await (this.#options.run ?? delegateRun)(command, args, {
        input,
        timeoutMs: TIMEOUT_MS,
      });
    } catch (error) {
      // Another worker has already removed the entry.
      const isGone =
        error instanceof RunError && /No such file or directory|No such process/.test(error.stderr);
      if (isGone) return error.stdout;
      throw error;
    }
  }
}

const pairs = (text: string, row: RegExp): ReadonlyMap<string, string> =>
  new Map(Array.from(text.matchAll(row), ([, key = '', value = '']) => [key, value]));
