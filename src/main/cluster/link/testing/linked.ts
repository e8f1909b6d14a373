/** A manager's end of the links on a real listener, and nodes that dial it, all in one process. */
import { type TestCluster, testCluster } from '../../ca/testing/identities.ts';
import { realEnv } from '../../../env.ts';
import { silentLog } from '../../../log.ts';
import { Role } from '../../rpc/authorise.ts';
import { type Listener, listenTcp } from '../../rpc/listener.ts';
import type { Implementation } from '../../rpc/service.ts';
import { ManagerLinks, type ManagerLinksOptions } from '../manager-links.ts';
import { NodeLinks, type NodeLinksOptions } from '../node-links.ts';

export type Linked = AsyncDisposable & {
  readonly links: NodeLinks;
  readonly cluster: TestCluster;
  readonly listener: Listener;
  /** Starts a node that serves these services. Resolves when it is linked. */
  add(
    nodeId: string,
    services: readonly Implementation[],
    options?: Partial<ManagerLinksOptions>,
  ): Promise<ManagerLinks>;
};

/** Resolves when the node's link next opens or closes. */
export function linkChange(links: NodeLinks, nodeId: string): Promise<void> {
  return new Promise((resolve) => {
    const unwatch = links.watch((changed) => {
      if (changed !== nodeId) return;
      unwatch();
      resolve();
    });
  });
}

/** `served` makes the manager's own services, which clients call on `listener`. */
export async function linked(
  options: Partial<NodeLinksOptions> = {},
  served: (links: NodeLinks) => readonly Implementation[] = () => [],
): Promise<Linked> {
  const cluster = await testCluster();
  const { organization } = cluster;
  const log = silentLog;
  const { isRemoved = () => false } = options;
  const links = new NodeLinks({ node: () => undefined, isRemoved, log, ...options });
  const listener = await listenTcp({
    host: '127.0.0.1',
    port: 0,
    credentials: await cluster.member('manager', Role.MANAGER),
    policy: { organization, isRemoved },
    services: served(links),
    onLink: links.accept,
    log,
  });
  const nodes: ManagerLinks[] = [];
  return {
    links,
    cluster,
    listener,
    async add(nodeId, services, more = {}) {
      const credentials = await cluster.member(nodeId, Role.WORKER);
      const identity = { nodeId, organization, roles: [Role.WORKER], credentials };
      const { randBelow } = realEnv;
      const node = new ManagerLinks({
        services,
        identity: () => identity,
        randBelow,
        log,
        ...more,
      });
      nodes.push(node);
      const opened = linkChange(links, nodeId);
      node.setManagers([listener.address]);
      await opened;
      return node;
    },
    async [Symbol.asyncDispose]() {
      for (const node of nodes) node.stop();
      links.stop();
      await listener.stop(0);
    },
  };
}
