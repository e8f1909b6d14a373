/**
 * Who else is on the networks of this machine's engine, put together from what the leader told: the same
 * on both threads of a node that know it.
 */
import { NetworkChanges, type NetworkMachine, type WireGuardPeer } from '../wire/gen/routes.ts';
import { changedMachine, isAttachment, VirtualIpTable } from './virtual-ip-table.ts';

export class MachineTable {
  readonly virtualIps = new VirtualIpTable();
  /** By network, and there by machine. */
  readonly #networks = new Map<string, Map<string, NetworkMachine>>();
  #own: WireGuardPeer | undefined;

  merge(changes: NetworkChanges): void {
    const { complete, networks, own, virtualIps } = changes;
    const machines = changes.machines.map((machine) =>
      virtualIps === undefined ? this.#withAttachments(machine) : machine,
    );
    this.virtualIps.merge(changes);
    this.#own = own;
    if (complete) this.#networks.clear();
    const there = new Set(networks);
    for (const id of this.#networks.keys()) if (!there.has(id)) this.#networks.delete(id);
    for (const id of networks) this.#networks.getOrInsertComputed(id, () => new Map());
    for (const change of machines) {
      const known = this.#networks.get(change.networkId) ?? new Map<string, NetworkMachine>();
      this.#networks.set(change.networkId, known);
      const machine = changedMachine(known.get(change.id), change);
      if (machine.tasks.length > 0) known.set(machine.id, machine);
      else known.delete(machine.id);
    }
  }

  /** An older leader sends no attachment addresses, but a host keeps them while it has tasks on the network. */
  #withAttachments(machine: NetworkMachine): NetworkMachine {
    const { networkId, id, tasks } = machine;
    if (tasks.length === 0 || tasks.some(isAttachment)) return machine;
    const known = this.#networks.get(networkId)?.get(id)?.tasks ?? [];
    return { ...machine, tasks: [...tasks, ...known.filter(isAttachment)] };
  }

  /** Whether the leader has sent this network. If not, its machines are unknown, which is not the same as none. */
  has(networkId: string): boolean {
    return this.#networks.has(networkId);
  }

  machines(networkId: string): readonly NetworkMachine[] {
    return [...(this.#networks.get(networkId)?.values() ?? [])];
  }

  /** The addresses of the hosts that share a network with this one, once for each such network. */
  addresses(): readonly string[] {
    return [...this.#networks.keys()].flatMap((id) =>
      this.machines(id).map(({ address }) => address),
    );
  }

  /** This host as a WireGuard peer; undefined if the leader has not said. */
  get own(): WireGuardPeer | undefined {
    return this.#own;
  }

  /** The hosts that share an encrypted network with this one, once for each such network. */
  peers(): readonly WireGuardPeer[] {
    const machines = [...this.#networks.keys()].flatMap((id) => this.machines(id));
    return machines.flatMap(({ wireguard }) => wireguard ?? []);
  }

  /** All of it, for whoever knows nothing. */
  complete(): Uint8Array {
    const networks = [...this.#networks.keys()];
    const machines = networks.flatMap((id) => this.machines(id));
    const all = NetworkChanges.create({ complete: true, networks, machines });
    return NetworkChanges.encode({
      ...all,
      own: this.#own,
      virtualIps: this.virtualIps.complete(),
    });
  }
}
