/** The clients with which a page's views and logs are read. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { clusterOverLane } from '../lane-cluster.ts';
import type { ConsoleRequest } from '../api/handler.ts';

/**
 * A token that is limited to a stack cannot list nodes, but the client library needs them to say where that
 * stack's tasks run, whether its ports are served and which logs are missing. Never send the nodes themselves.
 * The same holds for certificates: send only the state of those that the stack's routes use.
 */
export function readingCluster({ cluster, token, trusted }: ConsoleRequest): Cluster {
  if (token.stack === '') return cluster;
  const { control, routes, certificates, edge } = clusterOverLane(trusted);
  return {
    ...cluster,
    control: { ...cluster.control, ListNodes: control.ListNodes },
    certificates: { ...cluster.certificates, ListCertificates: certificates.ListCertificates },
    edge: { ...cluster.edge, ListEntryNodes: edge.ListEntryNodes },
    routes: { ...cluster.routes, ListPorts: routes.ListPorts },
  };
}
