/** The clients with which a page's views and logs are read. */
import type { Cluster } from '../../../shared/client/cluster.ts';
import { clusterOverLane } from '../lane-cluster.ts';
import type { ConsoleRequest } from '../api/handler.ts';

/**
 * A token that is limited to a stack cannot list nodes, but the client library needs them to say where that
 * stack's tasks run, whether its ports are served and which logs are missing. Never send the nodes themselves.
 */
export function readingCluster({ cluster, token, trusted }: ConsoleRequest): Cluster {
  if (token.stack === '') return cluster;
  const { control, routes } = clusterOverLane(trusted);
  return {
    ...cluster,
    control: { ...cluster.control, ListNodes: control.ListNodes },
    routes: { ...cluster.routes, ListPorts: routes.ListPorts },
  };
}
