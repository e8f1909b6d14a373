/** Which nodes have tasks on each overlay network, and the limits that follow for further tasks (PL77 to PL79). */
import { deepEqual } from '../../../../shared/kit/deep-equal.ts';
import type {
  NetworkLimit,
  NetworkNode,
} from '../../../../shared/model/placement/network-limits.ts';
import {
  encryptionLimit,
  kindLimit,
  networkNodeOf,
} from '../../../../shared/model/placement/network-limits.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import { NodeStatusState } from '../../../../shared/wire/gen/types.ts';

export type UsedNetwork = {
  readonly id: string;
  readonly name: string;
  readonly isEncrypted: boolean;
};

/** An `ending` task is no longer meant to run, and has not stopped yet. */
export type Use = { readonly nodeId: string; readonly as: 'active' | 'ending' };

type KnownNode = NetworkNode & { readonly hostname: string; readonly isDown: boolean };

type Usage = {
  readonly network: UsedNetwork;
  /** Task counts by node. */
  readonly active: Map<string, number>;
  readonly ending: Map<string, number>;
  /**
   * The network has had active tasks on both Docker Engines and Skein nodes. That is remembered, so
   * that a service that is constrained to one of the two is not locked out while its only task is
   * replaced.
   */
  isSplit: boolean;
  limits: readonly NetworkLimit[] | undefined;
};

const NO_LIMITS: readonly NetworkLimit[] = [];

export class NetworkUsage {
  readonly #nodes = new Map<string, KnownNode>();
  readonly #byKind = {
    engine: new Set<string>(),
    'plain-worker': new Set<string>(),
    'wireguard-worker': new Set<string>(),
  } as const;
  readonly #networks = new Map<string, Usage>();
  #changed = new Set<string>();
  #haveNodesChanged = false;

  /** @param node undefined if it was removed */
  setNode(id: string, node: Node | undefined): void {
    const before = this.#nodes.get(id);
    const now = node && knownNode(node);
    if (deepEqual(before, now)) return;
    if (before !== undefined) this.#byKind[before.kind].delete(id);
    if (now === undefined) this.#nodes.delete(id);
    else {
      this.#nodes.set(id, now);
      this.#byKind[now.kind].add(id);
    }
    this.#haveNodesChanged = true;
  }

  node(id: string): NetworkNode | undefined {
    return this.#nodes.get(id);
  }

  /** The workers without WireGuard, if there are others with it. */
  get plainWorkers(): Iterable<string> {
    return this.#byKind['wireguard-worker'].size > 0 ? this.#byKind['plain-worker'] : [];
  }

  count(network: UsedNetwork, { nodeId, as }: Use, by: 1 | -1): void {
    const usage = this.#networks.getOrInsertComputed(network.id, () => ({
      network,
      active: new Map(),
      ending: new Map(),
      isSplit: false,
      limits: undefined,
    }));
    const before = usage[as].get(nodeId) ?? 0;
    if (before + by === 0) usage[as].delete(nodeId);
    else usage[as].set(nodeId, before + by);
    if (before > 0 && before + by > 0) return;
    usage.limits = undefined;
    this.#changed.add(network.id);
    const isUnused = usage.active.size + usage.ending.size === 0;
    if (isUnused && !usage.isSplit) this.#networks.delete(network.id);
  }

  removeNetwork(id: string): void {
    const usage = this.#networks.get(id);
    if (usage === undefined) return;
    usage.isSplit = false;
    if (usage.active.size + usage.ending.size === 0) this.#networks.delete(id);
  }

  limitsOf(networkId: string): readonly NetworkLimit[] {
    const usage = this.#networks.get(networkId);
    if (usage === undefined) return NO_LIMITS;
    usage.limits ??= this.#limits(usage);
    return usage.limits;
  }

  /** The networks whose limits may have changed since the last call. To be called after each commit. */
  takeChanged(): ReadonlySet<string> | 'all' | undefined {
    if (!this.#haveNodesChanged && this.#changed.size === 0) return undefined;
    const changed = this.#haveNodesChanged ? 'all' : this.#changed;
    for (const id of changed === 'all' ? this.#networks.keys() : changed) {
      const usage = this.#networks.get(id);
      if (usage === undefined) continue;
      usage.limits = undefined;
      if (this.#hasBothKinds && !usage.isSplit) usage.isSplit = this.#isOnBothKinds(usage);
    }
    this.#haveNodesChanged = false;
    this.#changed = new Set();
    return changed;
  }

  /** False if the nodes are such that no network has a limit, wherever its tasks are. */
  get canLimit(): boolean {
    return this.#hasBothKinds || this.#byKind['plain-worker'].size > 0;
  }

  get #hasBothKinds(): boolean {
    const engines = this.#byKind.engine.size;
    return engines > 0 && engines < this.#nodes.size;
  }

  #isOnBothKinds({ active }: Usage): boolean {
    return new Set(this.#known(active).map(({ kind }) => kind === 'engine')).size > 1;
  }

  #known(counts: ReadonlyMap<string, number>): readonly KnownNode[] {
    return [...counts.keys()].flatMap((id) => this.#nodes.get(id) ?? []);
  }

  #limits({ network, active, ending, isSplit }: Usage): readonly NetworkLimit[] {
    const checksKind = this.#hasBothKinds && !isSplit;
    const checksEncryption = network.isEncrypted && this.#byKind['plain-worker'].size > 0;
    if (!checksKind && !checksEncryption) return NO_LIMITS;
    // While all of a network's tasks are being replaced, those that are still stopping decide which
    // nodes may get the new ones.
    const users =
      active.size > 0 ? this.#known(active) : this.#known(ending).filter(({ isDown }) => !isDown);
    return [
      checksKind ? kindLimit(network.name, users) : undefined,
      checksEncryption ? encryptionLimit(network.name, users) : undefined,
    ].filter((limit) => limit !== undefined);
  }
}

function knownNode(node: Node): KnownNode | undefined {
  const found = networkNodeOf(node);
  const hostname = node.description?.hostname || node.id;
  return found && { ...found, hostname, isDown: node.status.state === NodeStatusState.DOWN };
}
