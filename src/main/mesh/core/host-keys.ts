/**
 * The WireGuard identity of each host that has tasks on encrypted networks. A host has one WireGuard interface,
 * so if several workers share the host, the key of one of them is chosen. Pure.
 */
import { deepEqual } from '../../../shared/kit/deep-equal.ts';
import { WireGuardPeer } from '../../../shared/wire/gen/routes.ts';

type Worker = {
  readonly nodeId: string;
  readonly host: string;
  readonly address: string;
  readonly key: string | undefined;
  readonly isUnresponsive: boolean;
};

type Host = {
  /** By node: the worker, and the ids of its tasks on encrypted networks. */
  readonly workers: Map<string, { worker: Worker; readonly tasks: Set<string> }>;
  /** The encrypted networks that the host has been on since it last had no such task. */
  readonly networkIds: Set<string>;
  peer: WireGuardPeer;
  edition: number;
};

const NO_PEER = WireGuardPeer.create({});

const preferred = (a: Worker, b: Worker): number =>
  Number(a.isUnresponsive) - Number(b.isUnresponsive) || (a.nodeId < b.nodeId ? -1 : 1);

export class HostKeys {
  readonly #hosts = new Map<string, Host>();
  readonly #touched = new Set<string>();

  /** Records a task with its encrypted networks. */
  add(worker: Worker, taskId: string, networkIds: readonly string[]): void {
    if (worker.key === undefined || networkIds.length === 0) return;
    const host = this.#hosts.getOrInsertComputed(worker.host, () => ({
      workers: new Map(),
      networkIds: new Set(),
      peer: NO_PEER,
      edition: 0,
    }));
    host.workers.getOrInsert(worker.nodeId, { worker, tasks: new Set() }).tasks.add(taskId);
    for (const id of networkIds) host.networkIds.add(id);
    this.#touched.add(worker.host);
  }

  delete({ host, nodeId }: Worker, taskId: string): void {
    const workers = this.#hosts.get(host)?.workers;
    const tasks = workers?.get(nodeId)?.tasks;
    if (tasks?.delete(taskId) !== true || tasks.size > 0) return;
    workers?.delete(nodeId);
    this.#touched.add(host);
  }

  update(worker: Worker): void {
    const known = this.#hosts.get(worker.host)?.workers.get(worker.nodeId);
    if (known === undefined) return;
    known.worker = worker;
    this.#touched.add(worker.host);
  }

  /** Empty for a host without tasks on encrypted networks. */
  peerOf(host: string): WireGuardPeer {
    return this.#hosts.get(host)?.peer ?? NO_PEER;
  }

  /** The edition in which `peerOf` last changed. */
  editionOf(host: string): number {
    return this.#hosts.get(host)?.edition ?? 0;
  }

  /** Whether the network is one of the host's encrypted networks. */
  isOn(host: string, networkId: string): boolean {
    return this.#hosts.get(host)?.networkIds.has(networkId) === true;
  }

  /** Applies the calls above to `peerOf`, and returns the hosts for which that has changed. */
  takeChanged(edition: number): { host: string; networkIds: ReadonlySet<string> }[] {
    const changed = [];
    for (const id of this.#touched) {
      const host = this.#hosts.get(id);
      if (host === undefined) continue;
      const [chosen] = [...host.workers.values()].map(({ worker }) => worker).toSorted(preferred);
      if (chosen === undefined) {
        this.#hosts.delete(id);
        continue;
      }
      const { address, key: publicKey = '', isUnresponsive: unresponsive } = chosen;
      const peer = WireGuardPeer.create({ address, publicKey, unresponsive });
      if (deepEqual(peer, host.peer)) continue;
      host.peer = peer;
      host.edition = edition;
      changed.push({ host: id, networkIds: host.networkIds });
    }
    this.#touched.clear();
    return changed;
  }
}
