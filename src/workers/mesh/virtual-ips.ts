/**
 * Serves the virtual IPs of the networks that have a bridge on this host (SPEC.md, rules VIP1 to VIP7). The
 * kernel balances the connections, so they keep working while this process is not running.
 */
import { whyOf } from '../../shared/kit/why.ts';
import type { Bridge, NamedTask } from '../../shared/model/named-tasks.ts';
import type { MachineTable } from '../../shared/model/machine-table.ts';
import type { SilentPath } from '../../shared/wire/gen/routes.ts';
import { isBehind, type TunnelPath, tunnelPaths } from './core/peer-paths.ts';
import { isIpv4, type Member, planVirtualIps, type VirtualIpPlan } from './core/virtual-ip-plan.ts';
import { tableContent } from './core/virtual-ip-rules.ts';
import {
  type BridgeParts,
  type Target,
  VirtualIpBridge,
  virtualIpTableName,
} from './virtual-ip-bridge.ts';

/** How long the first container of a network waits for the leader to send its virtual IPs. */
const READY_TIMEOUT_MS = 3000;
const SWEEP_PERIOD_MS = 60_000;

/** Uses every expression that real tables use. */
const PROBE = tableContent('lo', {
  source: '192.0.2.1',
  attachments: ['192.0.2.1'],
  backends: new Map([['192.0.2.2', []]]),
  starting: new Map([['192.0.2.2', ['192.0.2.3']]]),
});

type Network = {
  readonly bridge: VirtualIpBridge;
  hasTunnel: boolean;
  /** Undefined after a change, until it is needed. */
  cached: { readonly target: Target | undefined } | undefined;
};

export class VirtualIps {
  /** Resolves with why this node cannot serve virtual IPs, or with '' if it can. */
  problem: Promise<string>;
  readonly #table: MachineTable;
  readonly #parts: BridgeParts;
  readonly #networks = new Map<string, Network>();
  readonly #own = new Map<string, NamedTask>();
  /** Tasks of this node that are stopping, or have stopped while the leader still lists them. */
  readonly #stopped = new Set<string>();
  /** By network: the bridges that were joined while no rules could be written. */
  readonly #unserved = new Map<string, Bridge>();
  /** By network: the plans from the state directory, until their bridges are joined. */
  readonly #stored = new Map<string, VirtualIpPlan | undefined>();
  readonly #waiting = new Set<() => void>();
  readonly #sweeping = setInterval(() => void this.#sweep(), SWEEP_PERIOD_MS).unref();
  #neighbours: readonly NamedTask[] = [];
  #silent: readonly SilentPath[] = [];
  #isRestored = false;
  #hasRoutes = true;
  #canServe = false;
  #hasWarned = false;

  /** Call `tableChanged` after each change of `table`. `onUsable` is called if a `problem` has ended. */
  constructor(table: MachineTable, parts: BridgeParts, onUsable: () => void = () => undefined) {
    this.#table = table;
    this.#parts = parts;
    const recover = (): void => void this.#recover().then(onUsable);
    this.problem = parts.nftables.probe(PROBE, 'ip', recover).then((problem) => {
      this.#canServe = problem === '';
      return problem;
    });
    void this.#sweep();
  }

  /**
   * The virtual IP of a service, if this host serves it. That includes bridges that this process has not joined:
   * their rules are from before its restart, or from another worker of the same Docker Engine.
   */
  virtualIpOf(networkId: string, serviceId: string): string | undefined {
    const { virtualIps } = this.#table;
    if (!this.#canServe || !this.#hasRoutes || !virtualIps.isCurrent) return undefined;
    if (this.#networks.get(networkId)?.bridge.isFailing === true) return undefined;
    return virtualIps.addressOf(networkId, serviceId);
  }

  /**
   * Serves a bridge, and resolves when its virtual IPs work or cannot be expected to. A container that started
   * earlier could resolve a name to a task's address and keep that.
   */
  async join(joined: Bridge): Promise<void> {
    const { networkId, device, tunnel } = joined;
    if (device === '') return;
    const problem = await this.problem;
    if (problem !== '') {
      const text = 'cannot serve virtual IPs; service names resolve to task addresses';
      if (!this.#hasWarned) this.#parts.warn(text, { problem });
      this.#hasWarned = true;
      this.#unserved.set(networkId, joined);
      return;
    }
    const old = this.#networks.get(networkId)?.bridge;
    if (old !== undefined && old.device !== device) {
      void old.close();
      void old.clear();
    }
    const bridge =
      old?.device === device
        ? old
        : new VirtualIpBridge(
            device,
            this.#parts,
            () => this.#target(networkId),
            this.#stored.get(networkId),
          );
    this.#stored.delete(networkId);
    this.#networks.set(networkId, { bridge, hasTunnel: tunnel !== '', cached: undefined });
    await this.#expect(networkId);
    await bridge.update();
  }

  tableChanged(isRestored: boolean): void {
    this.#isRestored = isRestored;
    const { virtualIps } = this.#table;
    for (const id of isRestored ? virtualIps.networks() : [])
      this.#stored.set(id, this.#plan(id, true)?.restored);
    const local = virtualIps.networks().flatMap((id) => virtualIps.local(id));
    const listed = new Set(local.map(({ id }) => id));
    for (const id of this.#stopped) {
      if (!listed.has(id) && !this.#own.has(id)) this.#stopped.delete(id);
    }
    this.#changed();
  }

  /** False under managers that send no routes, as Docker's. */
  setHasRoutes(hasRoutes: boolean): void {
    this.#hasRoutes = hasRoutes;
    this.#changed();
  }

  /** Tasks of other nodes that share this node's Docker Engine. */
  setNeighbours(tasks: readonly NamedTask[]): void {
    this.#neighbours = tasks;
    this.#changed();
  }

  /** The tunnels that virtual IPs send connections through. */
  paths(): readonly TunnelPath[] {
    const tunnelled = [...this.#networks].filter(([, { hasTunnel }]) => hasTunnel);
    return this.#hasRoutes
      ? tunnelPaths(
          this.#table,
          tunnelled.map(([id]) => id),
        )
      : [];
  }

  /** The tasks behind these paths are used only by virtual IPs that have no other. */
  setSilent(paths: readonly SilentPath[]): void {
    this.#silent = paths;
    this.#changed();
  }

  setTasks(tasks: readonly NamedTask[]): void {
    for (const task of tasks) this.#own.set(task.taskId, task);
    this.#changed();
  }

  drain(taskIds: readonly string[]): void {
    if (this.#stop(taskIds)) this.#changed();
  }

  gone(taskIds: readonly string[]): void {
    this.#stop(taskIds);
    for (const id of taskIds) this.#own.delete(id);
    this.#changed();
  }

  /** Resolves when the kernel has all changes so far. */
  async applied(): Promise<void> {
    await Promise.all([...this.#networks.values()].map(({ bridge }) => bridge.update()));
  }

  /** The rules stay in the kernel, unless their bridge is gone or this node is the last to leave it. */
  async close(isLeaving = false): Promise<void> {
    clearInterval(this.#sweeping);
    await Promise.all([...this.#networks.values()].map(({ bridge }) => bridge.close()));
    for (const [networkId, { bridge }] of isLeaving ? this.#networks : []) {
      if (membersOn(networkId, this.#neighbours).length === 0) await bridge.clear();
    }
    await this.#sweep();
  }

  /** Returns whether any of the tasks was not stopped yet. */
  #stop(taskIds: readonly string[]): boolean {
    const added = taskIds.filter((id) => this.#own.has(id) && !this.#stopped.has(id));
    for (const id of added) this.#stopped.add(id);
    return added.length > 0;
  }

  #changed(): void {
    for (const [networkId, network] of this.#networks) {
      network.cached = undefined;
      const isListed = this.#table.virtualIps.local(networkId).length > 0;
      const isUsed = isListed || membersOn(networkId, this.#own.values()).length > 0;
      void (isUsed ? network.bridge.update() : network.bridge.clear());
    }
    for (const check of this.#waiting) check();
  }

  /** Waits while the leader is likely to send this network, or this host's address on it. */
  async #expect(networkId: string): Promise<void> {
    const isComing = (): boolean =>
      this.#hasRoutes && this.#table.virtualIps.isCurrent && this.#target(networkId) === undefined;
    if (!isComing()) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    const check = (): void => {
      if (!isComing()) resolve();
    };
    const timer = setTimeout(resolve, READY_TIMEOUT_MS);
    this.#waiting.add(check);
    await promise;
    this.#waiting.delete(check);
    clearTimeout(timer);
  }

  #target(networkId: string): Target | undefined {
    const network = this.#networks.get(networkId);
    if (network === undefined) return undefined;
    network.cached ??= { target: this.#plan(networkId, network.hasTunnel) };
    return network.cached.target;
  }

  #plan(networkId: string, hasTunnel: boolean): Target | undefined {
    const { virtualIps } = this.#table;
    const { isCurrent } = virtualIps;
    const machines = hasTunnel ? this.#table.machines(networkId) : [];
    const silent = new Set(
      machines.filter((one) => isBehind(this.#silent, one)).map(({ tasks }) => tasks),
    );
    const fromLeader = {
      services: virtualIps.services(networkId),
      local: virtualIps.local(networkId),
      remote: machines.map(({ tasks }) => tasks),
      neighbours: membersOn(networkId, this.#neighbours),
      isCurrent,
    };
    const own = membersOn(networkId, this.#own.values());
    const plan = planVirtualIps({ ...fromLeader, own, silent, stopped: this.#stopped });
    const restored = this.#isRestored
      ? planVirtualIps({ ...fromLeader, own: [], silent: new Set(), stopped: new Set() })
      : undefined;
    const isComplete = !this.#isRestored && (!hasTunnel || this.#table.has(networkId));
    return plan && { plan, restored, isComplete };
  }

  /** Names resolve to virtual IPs only once the rules are there. */
  async #recover(): Promise<void> {
    this.problem = Promise.resolve('');
    const bridges = [...this.#unserved.values()];
    this.#unserved.clear();
    await Promise.all(bridges.map((bridge) => this.join(bridge)));
    this.#canServe = true;
  }

  /** Deletes the tables of bridges that no longer exist, also those that an earlier process left. */
  async #sweep(): Promise<void> {
    const { nftables, kernel, warn } = this.#parts;
    if ((await this.problem) !== '') return;
    try {
      // In this order: a table is only written after its bridge has been created.
      const tables = await nftables.list();
      const devices = await kernel.devices();
      for (const [networkId, { bridge }] of this.#networks) {
        if (devices.has(bridge.device) || !tables.includes(virtualIpTableName(bridge.device)))
          continue;
        this.#networks.delete(networkId);
        await Promise.all([bridge.close(), bridge.clear()]);
      }
      const kept = new Set([...devices].map(virtualIpTableName));
      for (const name of tables) {
        if (!name.startsWith('ip skein_vip_') || kept.has(name)) continue;
        await nftables.delete(name);
        await kernel.blockInput(name, new Set());
      }
    } catch (error) {
      warn('cannot delete the nftables tables of removed networks', { problem: whyOf(error) });
    }
  }
}

function membersOn(networkId: string, tasks: Iterable<NamedTask>): Member[] {
  return [...tasks].flatMap(({ taskId, isHealthy, places }) =>
    places
      .filter((place) => place.networkId === networkId)
      .map(({ serviceId, names, addresses }) => {
        const address = addresses.find(isIpv4) ?? '';
        return { taskId, serviceId, names, address, isHealthy };
      }),
  );
}
