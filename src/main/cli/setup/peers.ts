/** The other nodes of a cluster, and the test of all ports between them and one node (SET4, SET32). */
import type { Control } from '../../../shared/client/cluster.ts';
import { nodeName } from '../../../shared/client/diagnosis/diagnosis.ts';
import { hasClientCode } from '../../../shared/client/errors.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { advertisedAddress, tunnelAddress } from '../../../shared/model/nodes/engines.ts';
import {
  encryptsNewNetworks,
  whyNoPublicJoin,
} from '../../../shared/model/networks/network-encryption.ts';
import {
  DEFAULT_NETWORK_DRIVER,
  isEncrypted,
  isIngressNetwork,
  networkDriver,
} from '../../../shared/model/networks/networks.ts';
import { TUNNEL_PORT, WIREGUARD_PORT } from '../../../shared/model/networks/tunnels.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { type SshAddress, sshAddress } from '../../cluster/ssh/address.ts';
import { endpointsOf } from './address-choice.ts';
import { type Host, inspectNetwork } from './host-network.ts';
import { type HostSetup, isReadyAs } from './host-setup.ts';
import { closedLines, type Paths, type PortResult } from './paths.ts';

const PEERS_MAX = 50;
const UDP_PORTS = [TUNNEL_PORT, WIREGUARD_PORT];

/** `host` is undefined if this command cannot log in there. */
export type Peer = { readonly node: Node; readonly host: Host | undefined };

export type Logins = {
  /** The host of the manager that the command is connected to; undefined for this host. */
  readonly manager: SshAddress | undefined;
  /** The context's addresses, by node ID. */
  readonly hosts: Readonly<Record<string, string>>;
};

/** A login without sudo can still test TCP. A key that is restricted to dial-stdio runs no script. */
async function tryLogin(
  setup: HostSetup,
  ssh: SshAddress | undefined,
  asRoot = true,
): Promise<Host | undefined> {
  try {
    return await inspectNetwork(ssh, asRoot);
  } catch (error) {
    if (!hasClientCode(error, 'failed')) throw error;
    if (asRoot && whyOf(error).includes('sudo')) return tryLogin(setup, ssh, false);
    setup.report(`warning: ${whyOf(error)}`);
    return undefined;
  }
}

const runsOn = (node: Node, host: Host | undefined): boolean =>
  host?.nodeId === undefined
    ? host?.own.includes(advertisedAddress(node)) === true
    : host.nodeId === node.id;

/** The nodes that are up, managers first. Logs in to one at a time, because ssh may prompt. */
export async function findPeers(
  setup: HostSetup,
  others: readonly Node[],
  logins: Logins,
): Promise<readonly Peer[]> {
  const ready = others
    .filter(
      (node) =>
        (isReadyAs(node, 'worker') || node.managerStatus?.leader === true) &&
        endpointsOf(node).length > 0,
    )
    .toSorted((a, b) => b.role - a.role);
  const down = others.filter((node) => !ready.includes(node) && endpointsOf(node).length > 0);
  if (down.length > 0)
    setup.report(
      `warning: the ports of nodes that are not ready are neither tested nor opened; run this command again when these are back: ${down.map(nodeName).join(', ')}`,
    );
  if (ready.length === 0) return [];
  if (ready.length > PEERS_MAX)
    setup.report(`testing ${PEERS_MAX} of the ${ready.length} other nodes`);
  const manager = await tryLogin(setup, logins.manager);
  const peers: Peer[] = [];
  for (const node of ready.slice(0, PEERS_MAX)) {
    const text = logins.hosts[node.id];
    const isKnown = text === undefined || text === logins.manager?.text;
    const host = isKnown ? manager : await tryLogin(setup, sshAddress(text));
    peers.push({ node, host: runsOn(node, host) ? host : undefined });
  }
  return peers;
}

export type PortTest = (paths: Paths) => Promise<readonly PortResult[]>;

/** The tests of all ports in one direction. @param isListening false if a refusal counts as an open port */
export function portTests(from: Peer, to: Peer, isListening = true): readonly PortTest[] {
  const [sender, receiver] = [from.host, to.host];
  if (sender === undefined) return [];
  const tcp = endpointsOf(to.node).map((endpoint): PortTest => async (paths) => [
    await paths.tcp(sender, receiver, endpoint, isListening),
  ]);
  const tunnel = tunnelAddress(to.node);
  if (receiver === undefined || tunnel === undefined || tunnelAddress(from.node) === undefined)
    return tcp;
  return [...tcp, (paths) => paths.udp(sender, receiver, tunnel, UDP_PORTS)];
}

async function testDirection(paths: Paths, from: Peer, to: Peer): Promise<readonly PortResult[]> {
  const results: PortResult[] = [];
  for (const test of portTests(from, to)) results.push(...(await test(paths)));
  return results;
}

/** What the leader would answer a server with a public address (CTL140). */
export async function publicJoinObstacle(control: Control): Promise<string | undefined> {
  const [cluster, { networks }] = await Promise.all([
    theCluster(control),
    control.ListNetworks({}),
  ]);
  return whyNoPublicJoin(cluster.spec, networks);
}

/** The tunnel port that neither an existing network nor a new one would use, if there is one. */
export async function unusedPort(
  control: Control,
  nodes: readonly Node[],
): Promise<string | undefined> {
  const [cluster, { networks }] = await Promise.all([
    theCluster(control),
    control.ListNetworks({}),
  ]);
  const encrypts = encryptsNewNetworks(cluster.spec, nodes);
  const usesBoth = networks.some(
    ({ spec }) =>
      networkDriver(spec) === DEFAULT_NETWORK_DRIVER &&
      !isIngressNetwork(spec) &&
      isEncrypted(spec) !== encrypts,
  );
  return usesBoth ? undefined : `UDP ${encrypts ? TUNNEL_PORT : WIREGUARD_PORT}`;
}

/** Reports what is open and what is untested. Returns a line for each closed port that the cluster needs. */
export async function testPeers(
  setup: HostSetup,
  control: Control,
  own: Peer,
  peers: readonly Peer[],
): Promise<readonly string[]> {
  const unused = await unusedPort(
    control,
    [own, ...peers].map(({ node }) => node),
  );
  const results: PortResult[] = [];
  for (const peer of peers) {
    const both = await Promise.all([
      testDirection(setup.paths, own, peer),
      testDirection(setup.paths, peer, own),
    ]);
    results.push(...both.flat());
  }
  const warnings = results.flatMap(({ port, state, line }) => {
    if (state === 'closed' && port === unused) return `${line}. No network uses this port yet`;
    return state === 'untested' ? line : [];
  });
  const unknown = peers.filter(({ host }) => host === undefined).map(({ node }) => nodeName(node));
  if (unknown.length > 0)
    warnings.push(
      `UDP and connections from ${unknown.join(', ')} could not be tested: that needs an SSH login there. "skein node add ssh://USER@HOST" records the login of an existing node, and tests it`,
    );
  for (const line of new Set(warnings)) setup.report(`warning: ${line}`);
  const open = [...Map.groupBy(results, ({ port }) => port)]
    .filter(([, all]) => all.every(({ state }) => state === 'open'))
    .map(([port]) => port);
  if (open.length > 0) setup.report(`open between the nodes: ${open.toSorted().join(', ')}`);
  return closedLines(results.filter(({ port }) => port !== unused));
}
