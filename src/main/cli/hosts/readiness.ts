/** When a node may be restarted, and when it serves again (UPG2). */
import { type ClusterStatus, clusterStatus } from '../../../shared/client/nodes/cluster-status.ts';
import type { Cluster } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { routesAmong } from '../../../shared/client/routes/http-routes.ts';
import { statusMessage, statusWord } from '../../../shared/client/text/node-text.ts';
import { portsOfService } from '../../../shared/client/diagnosis/published-ports.ts';
import { isReady } from '../../../shared/model/states.ts';
import { Code, unless } from '../../../shared/rpc/errors.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { PortConfigProtocol } from '../../../shared/wire/gen/types.ts';

export const CALL = { timeoutMs: 15_000 } as const;
/** The managers report at different moments, so a busy cluster's lag is rarely 0. */
const LAG_MAX = 100;

export type Port = {
  readonly nodeId: string;
  readonly port: number;
  readonly kind: 'tcp' | 'udp' | 'routes';
};

export type Health = {
  readonly nodes: readonly Node[];
  readonly managers: ClusterStatus;
  /** The ports that the nodes report as open. */
  readonly ports: readonly Port[];
  /** Whether a service still uses the port. */
  readonly isUsed: (port: Port) => boolean;
};

const kindOf = (protocol: number): Port['kind'] =>
  protocol === PortConfigProtocol.TCP ? 'tcp' : 'udp';

export async function readHealth({ control, operations, routes, edge }: Cluster): Promise<Health> {
  const [{ nodes }, status, { services }, published, entries] = await Promise.all([
    control.ListNodes({}, CALL),
    operations.Status({ withPeers: true }, CALL),
    control.ListServices({}, CALL),
    unless(Code.UNIMPLEMENTED, routes.ListPorts({}, CALL)),
    unless(Code.UNIMPLEMENTED, edge.ListEntryNodes({}, CALL)),
  ]);
  const all = [
    ...(published?.nodes ?? []).flatMap(({ nodeId, ports }) =>
      ports.map(({ port, protocol, error }) => ({ nodeId, port, error, kind: kindOf(protocol) })),
    ),
    ...(entries?.nodes ?? []).flatMap(({ nodeId, listeners }) =>
      listeners.map(({ port, error }) => ({ nodeId, port, error, kind: 'routes' as const })),
    ),
  ];
  const hasRoutes = routesAmong(services).length > 0;
  const used = new Set(
    services
      .flatMap(portsOfService)
      .map((each) => `${each.publishedPort}/${kindOf(each.protocol)}`),
  );
  return {
    nodes,
    managers: clusterStatus(status),
    ports: all.filter(({ error }) => error === ''),
    isUsed: ({ port, kind }) => (kind === 'routes' ? hasRoutes : used.has(`${port}/${kind}`)),
  };
}

export const portsOf = ({ ports }: Health, { id }: Node): readonly Port[] =>
  ports.filter(({ nodeId }) => nodeId === id);

/** @param expected the ports that the node had open before */
export function whyNotServing(
  health: Health,
  known: Node,
  expected: readonly Port[],
): string | undefined {
  const name = nodeName(known);
  const node = health.nodes.find(({ id }) => id === known.id);
  if (node === undefined) return `node ${name} was removed`;
  if (!isReady(node))
    return [`node ${name} is ${statusWord(node)}`, statusMessage(node)].filter(Boolean).join(': ');
  const member = health.managers.members.find(({ nodeId }) => nodeId === node.id);
  if (member?.answers === false) return `manager ${name} is unreachable: ${member.error}`;
  if (member?.report?.leader === 0n) return `manager ${name} has no leader`;
  if ((member?.lag ?? 0) > LAG_MAX) return `manager ${name} has not caught up with the leader`;
  const open = new Set(portsOf(health, node).map(({ port, kind }) => `${port}/${kind}`));
  const closed = expected.find(
    (each) => health.isUsed(each) && !open.has(`${each.port}/${each.kind}`),
  );
  return closed && `node ${name} does not serve port ${closed.port}`;
}

export function roleOf({ managers }: Health, { id }: Node): string {
  const member = managers.members.find(({ nodeId }) => nodeId === id);
  if (member === undefined) return 'worker';
  return member.leads ? 'leader' : 'manager';
}

/** Managers that are down, the other followers, the leader, and then the workers. */
export function inRestartOrder<T extends { readonly node: Node }>(
  hosts: readonly T[],
  { members }: ClusterStatus,
): readonly T[] {
  const rank = ({ node }: T): number => {
    const member = members.find(({ nodeId }) => nodeId === node.id);
    if (member === undefined) return isReady(node) ? 4 : 3;
    return member.leads ? 2 : Number(member.answers);
  };
  return hosts.toSorted((a, b) => rank(a) - rank(b));
}
