/** What a node needs to serve virtual IPs, put together from the leader's `NetworkChanges`. */
import {
  NeighbourTask,
  type NetworkChanges,
  type NetworkMachine,
  type VirtualIp,
  VirtualIpChanges,
} from '../wire/gen/routes.ts';

const ATTACHMENT_ID = 'attachment';

/** A host's own address on a network is sent as a task without names, so that older workers route to it too. */
export const attachmentTask = (networkId: string, address: string): NeighbourTask =>
  NeighbourTask.create({ id: ATTACHMENT_ID, places: [{ networkId, addresses: [address] }] });

export const isAttachment = ({ id }: NeighbourTask): boolean => id === ATTACHMENT_ID;

/** The machine after a change, which may be partial. */
export function changedMachine(
  known: NetworkMachine | undefined,
  change: NetworkMachine,
): NetworkMachine {
  if (!change.partial) return change;
  const gone = new Set([...change.removedTasks, ...change.tasks.map(({ id }) => id)]);
  const kept = known?.tasks.filter(({ id }) => !gone.has(id)) ?? [];
  return { ...change, partial: false, removedTasks: [], tasks: [...kept, ...change.tasks] };
}

export class VirtualIpTable {
  /** By network, and there by service. */
  readonly #services = new Map<string, Map<string, VirtualIp>>();
  /** By network. */
  readonly #local = new Map<string, NetworkMachine>();
  #isCurrent = true;

  /** False under a leader of an older version. The table then keeps the last virtual IPs and attachments. */
  get isCurrent(): boolean {
    return this.#isCurrent;
  }

  merge({ complete, virtualIps }: NetworkChanges): void {
    this.#isCurrent = virtualIps?.outdated === false;
    if (virtualIps === undefined) {
      for (const [id, machine] of this.#local) {
        this.#local.set(id, { ...machine, tasks: machine.tasks.filter(isAttachment) });
      }
      return;
    }
    const kept = new Set(complete ? [] : virtualIps.networks);
    for (const table of [this.#services, this.#local]) {
      for (const id of table.keys()) if (!kept.has(id)) table.delete(id);
    }
    for (const change of virtualIps.local)
      this.#local.set(change.networkId, changedMachine(this.#local.get(change.networkId), change));
    for (const update of virtualIps.services) {
      const known = this.#services.getOrInsertComputed(update.networkId, () => new Map());
      if (update.complete) known.clear();
      for (const service of update.services) {
        if (service.address === '') known.delete(service.serviceId);
        else known.set(service.serviceId, service);
      }
    }
  }

  services(networkId: string): readonly VirtualIp[] {
    return [...(this.#services.get(networkId)?.values() ?? [])];
  }

  /** Undefined also while this host has no address on the network, because it cannot serve it then. */
  addressOf(networkId: string, serviceId: string): string | undefined {
    const hasAttachment = this.local(networkId).findLast(isAttachment) !== undefined;
    return hasAttachment ? this.#services.get(networkId)?.get(serviceId)?.address : undefined;
  }

  /** The tasks and attachments of this host. */
  local(networkId: string): readonly NeighbourTask[] {
    return this.#local.get(networkId)?.tasks ?? [];
  }

  /** The networks on which this host has tasks. */
  networks(): readonly string[] {
    return [...this.#local.keys()];
  }

  complete(): VirtualIpChanges {
    const networks = this.networks();
    return VirtualIpChanges.create({
      networks,
      local: [...this.#local.values()],
      services: networks.map((id) => ({
        networkId: id,
        complete: true,
        services: this.services(id),
      })),
      outdated: !this.#isCurrent,
    });
  }
}
