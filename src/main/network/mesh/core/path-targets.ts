/** The ports to which each node opens new connections as a check, chosen by the leader (PEER9, PEER10). Pure. */
import {
  hostOf,
  isEngineNode,
  isLoopback,
  meshAddress,
} from '../../../../shared/model/nodes/engines.ts';
import { factOf, FACTS } from '../../../../shared/model/nodes/facts.ts';
import { RUNTIME_NONE } from '../../../../shared/model/nodes/plugins.ts';
import type { Node } from '../../../../shared/wire/gen/objects.ts';
import type { ListPathTargetsResponse, PathTarget } from '../../../../shared/wire/gen/routes.ts';
import { NodeSpecAvailability } from '../../../../shared/wire/gen/specs.ts';
import { NodeStatusState, type WeightedPeer } from '../../../../shared/wire/gen/types.ts';
import type { View } from '../../../cluster/store/view.ts';

/** `ufw limit` blocks an address at its sixth connection in 30 seconds, and counts a manager's two ports together. */
export const CHECK_PERIOD_MS = 16_000;
/** Every worker checks every manager, so the workers' period grows with the cluster. */
const PERIOD_PER_NODE_MS = 50;
/** A node checks the mesh ports of its successors in a ring, so no node gets more checks than it sends. */
const SUCCESSORS = 16;

/** A node that has lost its address has that problem instead. */
const takesPart = (node: Node | undefined): node is Node =>
  node?.status.state === NodeStatusState.READY &&
  !isEngineNode(node) &&
  factOf(node, FACTS.addressLost) === undefined;

/** A node whose mesh listens only on loopback reports no host address. */
const needsMeshPort = (node: Node): boolean =>
  node.spec.availability !== NodeSpecAvailability.DRAIN &&
  factOf(node, FACTS.runtime) !== RUNTIME_NONE &&
  factOf(node, FACTS.hostAddress) !== undefined;

function targetAt(peerId: string, address = ''): readonly PathTarget[] {
  const [host, port] = [hostOf(address), Number(/:(\d+)$/.exec(address)?.[1])];
  return port <= 65_535 && host !== '' && !isLoopback(host) ? [{ peerId, host, port }] : [];
}

export class PathTargets {
  readonly #managers: () => readonly WeightedPeer[];
  #ring: readonly string[] = [];
  #ringAtMs = -Infinity;

  constructor(managers: () => readonly WeightedPeer[]) {
    this.#managers = managers;
  }

  list(nodeId: string, view: View, nowMs: number): ListPathTargetsResponse {
    if (nowMs - this.#ringAtMs >= CHECK_PERIOD_MS) {
      this.#ringAtMs = nowMs;
      this.#ring = [...view.nodes.all()]
        .filter(takesPart)
        .map(({ id }) => id)
        .toSorted();
    }
    const managers = this.#managers().flatMap(({ peer }) => peer ?? []);
    const clusterPorts = managers.flatMap(({ nodeId: id, addr }) => {
      const node = view.nodes.get(id);
      const isRunning = takesPart(node) && factOf(node, FACTS.managerStopped) === undefined;
      return isRunning && id !== nodeId ? targetAt(id, addr) : [];
    });
    const meshPorts = this.#successorsOf(nodeId).flatMap((id) => {
      const node = view.nodes.get(id);
      return takesPart(node) && needsMeshPort(node) ? targetAt(id, meshAddress(node)) : [];
    });
    const isManager = managers.some((manager) => manager.nodeId === nodeId);
    return {
      targets: [...clusterPorts, ...meshPorts],
      periodMs: Math.max(CHECK_PERIOD_MS, isManager ? 0 : PERIOD_PER_NODE_MS * this.#ring.length),
    };
  }

  #successorsOf(nodeId: string): readonly string[] {
    const at = this.#ring.indexOf(nodeId);
    if (at < 0) return [];
    const next = this.#ring.slice(at + 1, at + 1 + SUCCESSORS);
    return [...next, ...this.#ring.slice(0, Math.min(at, SUCCESSORS - next.length))];
  }
}
