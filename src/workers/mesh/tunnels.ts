/**
 * Programs the kernel's VXLAN tunnels with the host of each container (SPEC.md, rules TUN1 to TUN4). The leader
 * sends all entries, so the kernel learns nothing from packets and broadcasts nothing.
 */
import { run, RunError } from '../../shared/host/run.ts';
import { whyOf } from '../../shared/kit/why.ts';
import type { WireGuardKeys } from '../../shared/lanes/mesh.ts';
import type { NamedTask } from '../../shared/model/named-tasks.ts';
import { MachineTable } from '../../shared/model/machine-table.ts';
import { NetworkChanges, type NeighbourTask } from '../../shared/wire/gen/routes.ts';
import { changesOf, type TunnelRoutes, routesTo, withMissing } from './core/tunnel-routes.ts';
import { WireGuard } from './wireguard.ts';

/** A batch may have an entry for each container of a large network. */
const TIMEOUT_MS = 120_000;

type Tunnel = {
  readonly device: string;
  /** The running update. The next one waits for it. */
  settled: Promise<void>;
  isWaiting: boolean;
};

export type TunnelsOptions = {
  /** Called when the kernel cannot be programmed. */
  readonly onProblem: (device: string, problem: string) => void;
};

export class Tunnels {
  readonly #options: TunnelsOptions;
  readonly #table = new MachineTable();
  /** By network. */
  readonly #tunnels = new Map<string, Tunnel>();
  /** The table is from the state directory: it only adds to the kernel's entries (TUN5). */
  #isRestored = false;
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
    this.#wireGuard.close();
    if (isLeaving) await this.#wireGuard.forget();
  }

  merge(message: Uint8Array, isRestored: boolean): void {
    this.#isRestored = isRestored;
    this.#table.merge(NetworkChanges.decode(message));
    for (const networkId of this.#tunnels.keys()) this.#settle(networkId);
    void this.#wireGuard.update();
  }

  /** Sets the tunnel device of the network's bridge; empty if it has none. */
  join(networkId: string, device: string): void {
    // An update that is under way must finish first, or it could undo a later one.
    const settled = this.#tunnels.get(networkId)?.settled ?? Promise.resolve();
    if (device === '') this.#tunnels.delete(networkId);
    else this.#tunnels.set(networkId, { device, settled, isWaiting: false });
    this.#settle(networkId);
    void this.#wireGuard.check();
  }

  /** The tasks that this host's containers can reach. */
  tasks(): readonly NamedTask[] {
    const machines = [...this.#tunnels.keys()].flatMap((id) => this.#table.machines(id));
    return machines.flatMap(({ tasks }) => tasks.map(named));
  }

  /** Changes that arrive during an update are combined into one further update. */
  #settle(networkId: string): void {
    const tunnel = this.#tunnels.get(networkId);
    if (tunnel === undefined || tunnel.isWaiting) return;
    tunnel.isWaiting = true;
    tunnel.settled = this.#program(networkId, tunnel);
  }

  async #program(networkId: string, tunnel: Tunnel): Promise<void> {
    await tunnel.settled;
    tunnel.isWaiting = false;
    if (!this.#table.has(networkId)) return;
    try {
      await program(tunnel.device, routesTo(this.#table.machines(networkId)), this.#isRestored);
    } catch (error) {
      const problem = whyOf(error);
      // The device was removed with its bridge. `join` is called when the bridge is created again.
      if (/Cannot find device/.test(problem)) this.#forget(networkId, tunnel);
      else this.#options.onProblem(tunnel.device, problem);
    }
  }

  #forget(networkId: string, tunnel: Tunnel): void {
    if (this.#tunnels.get(networkId) === tunnel) this.#tunnels.delete(networkId);
  }
}

const named = ({ id, healthy, starting, places }: NeighbourTask): NamedTask => ({
  taskId: id,
  isHealthy: healthy,
  ...(starting && { isStarting: true }),
  places,
});

/** Reads the kernel's entries each time, because other workers of this engine also change them. */
async function program(device: string, table: TunnelRoutes, onlyAdds: boolean): Promise<void> {
  const known = await knownOf(device);
  const { bridge, ip } = changesOf(device, known, onlyAdds ? withMissing(known, table) : table);
  if (bridge.length > 0) await execute('bridge', ['-force', '-batch', '-'], bridge);
  if (ip.length > 0) await execute('ip', ['-force', '-batch', '-'], ip);
}

async function knownOf(device: string): Promise<TunnelRoutes> {
  const [forwarding, neighbours] = await Promise.all([
    execute('bridge', ['fdb', 'show', 'dev', device]),
    execute('ip', ['neigh', 'show', 'dev', device, 'nud', 'permanent']),
  ]);
  return {
    machines: pairs(forwarding, /^(\S+) dst (\S+) /gm),
    containers: pairs(neighbours, /^(\S+) lladdr (\S+) /gm),
  };
}

const pairs = (text: string, row: RegExp): ReadonlyMap<string, string> =>
  new Map(Array.from(text.matchAll(row), ([, key = '', value = '']) => [key, value]));

async function execute(
  command: string,
  args: readonly string[],
  lines: readonly string[] = [],
): Promise<string> {
  const input = lines.map((line) => `${line}\n`).join('');
  try {
    return await run(command, args, { input, timeoutMs: TIMEOUT_MS });
  } catch (error) {
    // Another worker has already removed the entry.
    const isGone =
      error instanceof RunError && /No such file or directory|No such process/.test(error.stderr);
    if (isGone) return error.stdout;
    throw error;
  }
}
