/** Why the tasks of a service will see the visitors of its published ports with a private address (MNG31). */
import {
  CLIENT_ADDRESS_LABEL,
  keepsClientAddress,
  NO_VISITORS,
} from '../model/networks/client-address.ts';
import { constraintTest } from '../model/placement/constraints.ts';
import { isLoopback } from '../model/nodes/engines.ts';
import { RUNTIME_LABEL } from '../model/nodes/plugins.ts';
import { addressesOf, portOptionsOf } from '../model/networks/port-options.ts';
import { factOf, FACTS } from '../model/nodes/facts.ts';
import type { Node } from '../wire/gen/objects.ts';
import { type NetworkSpec, NodeSpecAvailability, type ServiceSpec } from '../wire/gen/specs.ts';
import { NodeStatusState, type PortConfig, PortConfigPublishMode } from '../wire/gen/types.ts';

export type AddressLoss =
  | { readonly cause: 'old-default' | 'process' | 'internal-networks' }
  /** Nodes that do not report that they keep it, such as Docker Engines. */
  | { readonly cause: 'old-nodes'; readonly nodes: readonly Node[] }
  | { readonly cause: 'unable-node'; readonly node: Node; readonly problem: string };

/** The ports that other hosts reach through the routing mesh, and whose program has no other way to learn the address. */
export const visitedPorts = ({ endpoint, annotations }: ServiceSpec): readonly PortConfig[] =>
  (endpoint?.ports ?? []).filter((port) => {
    const options = portOptionsOf(annotations.labels, port);
    const isLocal = options.address !== '' && addressesOf(options).every(isLoopback);
    return port.publishMode === PortConfigPublishMode.INGRESS && !options.proxyProtocol && !isLocal;
  });

function lossOnNodes({ task }: ServiceSpec, nodes: readonly Node[]): AddressLoss | undefined {
  // Every node receives connections, whatever its availability.
  const old = nodes.filter((node) => factOf(node, FACTS.clientAddress) === undefined);
  if (old.length > 0) return { cause: 'old-nodes', nodes: old };
  const fits = constraintTest(task.placement?.constraints ?? []);
  for (const node of nodes) {
    const problem = factOf(node, FACTS.clientAddressError);
    if (problem === undefined || node.spec.availability === NodeSpecAvailability.DRAIN) continue;
    if (fits(node)) return { cause: 'unable-node', node, problem };
  }
  return undefined;
}

/** Undefined also if the service has no visitors, or asks to hide their addresses. */
export function addressLoss(
  spec: ServiceSpec,
  allNodes: readonly Node[],
  networkOf: (id: string) => NetworkSpec | undefined,
): AddressLoss | undefined {
  const { labels } = spec.annotations;
  if (visitedPorts(spec).length === 0 || labels[CLIENT_ADDRESS_LABEL] === 'hide') return undefined;
  const nodes = allNodes.filter(
    ({ status, description }) =>
      status.state !== NodeStatusState.DOWN && description?.engine !== undefined,
  );
  if (nodes.every((node) => factOf(node, FACTS.clientAddress) === NO_VISITORS)) return undefined;
  if (labels[RUNTIME_LABEL] === 'process') return { cause: 'process' };
  const networks = [...spec.task.networks, ...spec.networks].map(({ target }) => networkOf(target));
  if (networks.length > 0 && networks.every((network) => network?.internal))
    return { cause: 'internal-networks' };
  return (
    lossOnNodes(spec, nodes) ??
    (keepsClientAddress(spec.annotations) ? undefined : { cause: 'old-default' })
  );
}
