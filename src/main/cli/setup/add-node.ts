/** Joins a host to a cluster, and checks the ports between it and the other nodes. */
import type { Cluster, Control } from '../../../shared/client/cluster.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { hostPort } from '../../../shared/kit/host-port.ts';
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import { advertisedAddress } from '../../../shared/model/nodes/engines.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { NodeRole } from '../../../shared/wire/gen/types.ts';
import { rootCommand } from '../../cluster/ssh/address.ts';
import { CommandError } from '../command-error.ts';
import { addressToward } from './address-choice.ts';
import { type Facts, inspectBootedHost, inspectHost, STATE_DIR } from './facts.ts';
import { type Host, inspectNetwork, isUsable, sourceTo } from './host-network.ts';
import { type HostSetup, isReadyAs } from './host-setup.ts';
import {
  correctAddress,
  listed,
  readUnit,
  showAndTest,
  suspectAddress,
  type Tested,
  writeAddress,
} from './node-addresses.ts';
import { MANAGER_PORT } from './obstacles.ts';
import { closedLines, type PortResult } from './paths.ts';
import { findPeers, type Logins, type Peer, publicJoinObstacle } from './peers.ts';
import { type Endpoint, endpointOf } from './ports.ts';
import { redirect, redirectWorkers } from './redirect.ts';
import { mustRejoin, rejoin } from './rejoin.ts';
import { settleLeader } from './shared-network.ts';
import type { Role } from './units.ts';

export type Addition = Logins & {
  readonly control: Control;
  readonly operations: Cluster['operations'];
  readonly setup: HostSetup;
  readonly role: Role;
};

export type Added = Tested & {
  readonly node: Node;
  readonly clusterId: string;
  readonly isNew: boolean;
  readonly managers: number;
};

type Joining = Addition & {
  readonly facts: Facts;
  readonly host: Host;
  readonly peers: readonly Peer[];
  readonly leader: Endpoint;
  readonly token: string;
};

/** Returns the host's record if it has one. @throws CommandError if it is a node that cannot be used as asked */
function existingNode(
  { setup, role }: Addition,
  { identity }: Facts,
  clusterId: string,
  nodes: readonly Node[],
): Node | undefined {
  if (identity === undefined) return undefined;
  const refuse = (reason: string): CommandError =>
    new CommandError(`cannot add ${setup.address.text}: ${reason}`);
  const leave = `"${rootCommand(setup.address, 'skein leave')}"`;
  if (identity.clusterId !== clusterId) {
    throw refuse(
      `it is a ${identity.role} of another cluster (${identity.clusterId}); to take it out of that cluster, run ${leave}`,
    );
  }
  const node = nodes.find(({ id }) => id === identity.nodeId);
  if (node === undefined) {
    throw refuse(
      `its node ${identity.nodeId} was removed from this cluster; run ${leave}, or stop the node and delete ${STATE_DIR} there`,
    );
  }
  if (role === 'manager' && node.spec.desiredRole !== NodeRole.MANAGER) {
    throw refuse(`it is already a worker; use "skein node promote ${node.id}"`);
  }
  return node;
}

/** A manager that the others cannot reach would count toward the quorum without being able to vote (SET4). */
async function requireControlPorts(
  { setup, role, host, peers }: Joining,
  ip: string | undefined,
): Promise<void> {
  const results: PortResult[] = [];
  for (const peer of peers) {
    const endpoint = endpointOf(peer.node.managerStatus?.addr ?? '');
    if (endpoint === undefined || !isReadyAs(peer.node, 'manager')) continue;
    results.push(await setup.paths.tcp(host, peer.host, endpoint));
    if (role === 'manager' && ip !== undefined && peer.host !== undefined)
      results.push(await setup.paths.tcp(peer.host, host, { host: ip, port: MANAGER_PORT }, false));
  }
  const closed = closedLines(results);
  if (closed.length > 0)
    throw listed(
      `cannot add ${setup.address.text}:`,
      closed,
      'Correct the cause and run this command again',
    );
}

/** Returns the leader and the peers as they are afterwards. */
async function withSettledLeader(joining: Joining): Promise<Joining> {
  const peer = joining.peers.find(({ node }) => node.managerStatus?.leader === true);
  const node =
    peer?.host && (await settleLeader({ ...joining, leader: peer.host, current: joining.leader }));
  if (node === undefined) return joining;
  const leader = { ...joining.leader, host: advertisedAddress(node) };
  return { ...joining, leader, peers: [{ node, host: peer?.host }] };
}

async function joinCluster(before: Joining): Promise<{ node: Node; peers: readonly Peer[] }> {
  const { control, setup, role, facts, host, token } = before;
  const upload = await setup.check(facts, role);
  const joining = setup.plannedAddress === undefined ? await withSettledLeader(before) : before;
  const { leader, peers } = joining;
  const choice = setup.choose(
    host,
    addressToward(host, leader.host, await sourceTo(host, leader.host)),
  );
  const why = isPublicIpv4(choice?.ip) && (await publicJoinObstacle(control));
  if (why) throw new CommandError(`cannot add ${setup.address.text}: ${why}`);
  await requireControlPorts(joining, choice?.ip);
  const address = hostPort(leader.host, leader.port);
  await setup.start(await setup.install(facts, upload), role, choice, { join: { address, token } });
  const node = await setup.untilListed(control, role, role);
  // Behind a NAT that SSH has not revealed, only the managers see the address that a promotion needs.
  const ip = advertisedAddress(node);
  const isHidden =
    role === 'worker' && choice?.isGiven === false && ip !== choice.ip && isUsable(ip);
  const unit = isHidden ? await readUnit(host, await inspectHost(setup.address)) : undefined;
  if (unit === undefined) return { node, peers };
  await writeAddress(setup, unit, { ip, isOwn: host.own.includes(ip), isGiven: false });
  return { node: await setup.untilListed(control, role, role), peers };
}

export async function addNode(addition: Addition): Promise<Added> {
  const { control, setup, role } = addition;
  const [cluster, { nodes }] = await Promise.all([theCluster(control), control.ListNodes({})]);
  const address =
    nodes.find(({ managerStatus }) => managerStatus?.leader === true)?.managerStatus?.addr ?? '';
  const leader = endpointOf(address);
  const token = cluster.rootCa.joinTokens[role];
  if (leader === undefined || !/^[\w-]+$/.test(token)) {
    throw new CommandError(
      'cannot add a node: the cluster reports no leader address or no join token; see "skein cluster status"',
    );
  }
  const facts = await inspectBootedHost(setup.address, (line) => setup.report(line));
  const existing = existingNode(addition, facts, cluster.id, nodes);
  const joinedAs = existing?.spec.desiredRole === NodeRole.MANAGER ? 'manager' : role;
  const isExpired = existing !== undefined && mustRejoin(facts, existing);
  const isUnfinished =
    existing !== undefined && facts.isJoining && joinedAs === role && !isReadyAs(existing, role);
  const host = await inspectNetwork(setup.address);
  const others = nodes.filter(({ id }) => id !== existing?.id);
  let peers = await findPeers(setup, others, addition);
  let node: Node;
  if (facts.identity === undefined || (isUnfinished && !isExpired)) {
    ({ node, peers } = await joinCluster({ ...addition, facts, host, peers, leader, token }));
  } else {
    const unit = await setup.resume(facts, facts.identity);
    if (existing === undefined || !isReadyAs(existing, joinedAs))
      await suspectAddress(setup, host, facts);
    const status = () => addition.operations.Status({ withPeers: true });
    await correctAddress(setup, {
      host,
      facts,
      node: existing,
      peers,
      status,
      joinAddress: address,
    });
    if (isExpired) await rejoin(setup, { host, facts, node: existing, cluster, address });
    else if (existing !== undefined && joinedAs === 'worker' && !isReadyAs(existing, joinedAs))
      await redirect(setup, host, facts, address);
    node = await setup.untilListed(control, unit, joinedAs, setup.givenAddress);
  }
  await setup.removeToken();
  node = await setup.label(control, node.id, host);
  // Docker's managers give a worker with an expired certificate a new ID.
  const isEarlier = ({ id }: Node): boolean =>
    id !== node.id && (id === existing?.id || addition.hosts[id] === setup.address.text);
  for (const { id } of nodes.filter(isEarlier))
    setup.report(
      `warning: the host's earlier node is still listed; remove it with "skein node retire --no-uninstall ${id}"`,
    );
  const move = { host, before: existing ?? node, after: node, hosts: addition.hosts };
  const cutOff = await redirectWorkers(setup, control, move);
  const { addresses, closedPorts } = await showAndTest(setup, control, node, peers);
  return {
    node,
    clusterId: cluster.id,
    isNew: existing === undefined,
    managers: [...others, node].filter(({ managerStatus }) => managerStatus !== undefined).length,
    addresses,
    closedPorts: [...cutOff, ...closedPorts],
  };
}
