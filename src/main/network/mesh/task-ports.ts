/** Tells the leader what a task serves (SVC92, SVC93). */
import { networkInterfaces } from 'node:os';
import { reachablePorts, readListeners } from '../../../shared/host/listening.ts';
import { isWorking, pageStatus, replyingPorts } from '../../../shared/host/answers-requests.ts';
import { contains, parseAddress } from '../../../shared/model/addresses.ts';
import { hostAddresses } from '../../../shared/model/networks/host-networks.ts';
import { SUCCESSION_PORTS_MAX } from '../../../shared/model/services/succession.ts';
import { type InspectPortsRequest, InspectPortsResponse } from '../../../shared/wire/gen/routes.ts';
import type { NodeLinks } from '../../cluster/link/node-links.ts';
import { implement, type Implementation } from '../../cluster/rpc/service.ts';
import type { PortProbe } from './port-probe.ts';

const CALL_TIMEOUT_MS = 10_000;

/** A rootless engine's bridges are elsewhere, so a request to its container's address would leave this host. */
function isOnOwnNetwork(host: string): boolean {
  const address = parseAddress(host);
  const own = hostAddresses(networkInterfaces());
  return address !== undefined && own.some(({ subnet }) => contains(subnet, address));
}

export const taskPortsService = (probe: Pick<PortProbe, 'ownNetworkOf'>): Implementation =>
  implement('TaskPorts', {
    InspectPorts: async ({ taskId, sendsRequests, onlyPorts, host, pages }) => {
      const network = await probe.ownNetworkOf(taskId);
      if (network === undefined) return InspectPortsResponse.create();
      const ports = reachablePorts((await readListeners(network.namespace)).found ?? []);
      if (ports.length === 0 || ports.length > SUCCESSION_PORTS_MAX)
        return InspectPortsResponse.create();
      if (!sendsRequests || !isOnOwnNetwork(network.host))
        return InspectPortsResponse.create({ ports });
      const named = ports.filter((port) => onlyPorts.includes(port));
      const httpPorts = await replyingPorts(network.host, named.length > 0 ? named : ports, host);
      const statuses = await Promise.all(pages.map((page) => pageStatus(network.host, page)));
      const workingPorts = pages.flatMap(({ port }, at) => (isWorking(statuses[at]) ? port : []));
      return InspectPortsResponse.create({ ports, httpPorts, workingPorts });
    },
  });

/** The leader's end. It returns undefined for a node that is disconnected or lacks the call. */
export const portInspector =
  (links: Pick<NodeLinks, 'get' | 'client'>) =>
  (nodeId: string, request: InspectPortsRequest): Promise<InspectPortsResponse> | undefined =>
    links.get(nodeId)?.services.includes('TaskPorts') === true
      ? links.client(nodeId, 'TaskPorts').InspectPorts(request, { timeoutMs: CALL_TIMEOUT_MS })
      : undefined;
