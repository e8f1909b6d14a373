/** Changes, prints and tests the addresses of a host that is a node (SET30, SET33). */
import { isIP, isIPv6 } from 'node:net';
import { clusterStatus } from '../../../shared/client/nodes/cluster-status.ts';
import type { Control } from '../../../shared/client/cluster.ts';
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import type { StatusResponse } from '../../../shared/wire/gen/operations.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { CommandError } from '../command-error.ts';
import { whyQuorumNeeds } from '../restart-quorum.ts';
import {
  addressesOf,
  addressLines,
  advertises,
  endpointsOf,
  mayBeTranslated,
  type NodeAddresses,
} from './address-choice.ts';
import {
  type AddressChoice,
  addressVariable,
  flagIn,
  optionsIn,
  type UnitOptions,
  withAddress,
  withFlag,
} from './address-options.ts';
import { type Facts, valuesOf } from './facts.ts';
import { type Host, inspectNetwork } from './host-network.ts';
import { type HostSetup, isReadyAs } from './host-setup.ts';
import { closedLines, type Paths, type PortResult } from './paths.ts';
import { type Peer, testPeers } from './peers.ts';
import { type Endpoint, endpointOf, isOpenFromHere } from './ports.ts';
import {
  ADVERTISE_VARIABLE,
  configureScript,
  environmentLines,
  type Role,
  startScript,
  unitName,
} from './units.ts';

export const listed = (
  heading: string,
  lines: readonly string[],
  ...advice: readonly string[]
): CommandError => new CommandError([heading, ...lines.map((line) => `  ${line}`), ...advice]);

export type Unit = UnitOptions & {
  readonly role: Role;
  readonly binary: string;
  readonly advertiseLines: string;
};

/** Undefined if systemd does not run the node, or its options cannot be rewritten. */
export async function readUnit({ shell }: Host, facts: Facts): Promise<Unit | undefined> {
  const [role] = [...facts.activeUnits, ...facts.enabledUnits];
  if (role === undefined) return undefined;
  const file = `/etc/default/${unitName(role)}`;
  const text = await shell(`[ ! -e ${file} ] || cat ${file}`, `read ${file}`);
  const found = optionsIn(text);
  const advertiseLines = valuesOf(text, ADVERTISE_VARIABLE)
    .map((ip) => `${ADVERTISE_VARIABLE}=${ip}\n`)
    .join('');
  return found && { ...found, role, binary: facts.skeinPath, advertiseLines };
}

/** The node's tasks keep running. */
export async function writeAddress(
  setup: HostSetup,
  { role, binary, options }: Unit,
  choice: AddressChoice,
  restarts = true,
): Promise<void> {
  if (restarts) setup.report(`restarting ${unitName(role)} to advertise ${choice.ip}`);
  await runScript(
    setup.address,
    `${configureScript(role)}\n${restarts ? startScript(role, binary) : ''}`,
    {
      action: 'change the address',
      asRoot: true,
      input: environmentLines([withAddress(options, choice)], undefined) + addressVariable(choice),
    },
  );
}

/** For a node without peers. A NAT gateway need not forward a host's own connections, so this machine tries too. */
export async function testAlone(
  paths: Paths,
  host: Host,
  endpoint: Endpoint,
  isListening = true,
): Promise<PortResult> {
  const isOwn = host.own.includes(endpoint.host);
  const result = await paths.tcp(host, host, endpoint, isListening || !isOwn);
  if (result.state !== 'closed' || isOwn) return result;
  if (await isOpenFromHere(endpoint)) return { ...result, state: 'open' };
  // The gateway's firewall may well admit only other nodes.
  const line = `${result.port} of ${endpoint.host} could not be tested without another node`;
  // A running node is moved only to an address that SSH has shown to be its own.
  const isPlausible =
    endpoint.host === host.dialled || (isListening && mayBeTranslated(host, endpoint.host));
  return isPlausible ? { ...result, state: 'untested', line } : result;
}

/** Warns of a node that advertises an address that its host has lost. A gateway may still forward it. */
export async function suspectAddress(setup: HostSetup, host: Host, facts: Facts): Promise<void> {
  if (setup.givenAddress !== undefined) return;
  const options = (await readUnit(host, facts))?.options ?? '';
  const ip = endpointOf(flagIn(options, 'advertise-remote-api') ?? '')?.host ?? '';
  if (isIP(ip) === 0 || [...host.own, host.dialled].includes(ip) || mayBeTranslated(host, ip))
    return;
  setup.suspect(
    `it advertises ${ip}, but the host has ${host.own.join(', ')}; if its address has changed, add --advertise-addr with the new one`,
  );
}

export type Correction = {
  readonly host: Host;
  readonly facts: Facts;
  /** Undefined if the cluster does not respond. */
  readonly node: Node | undefined;
  readonly peers: readonly Peer[];
  /** Reads the status of all managers. */
  readonly status: () => Promise<StatusResponse>;
  /** The leader's current address. */
  readonly joinAddress?: string;
};

/** Restarts the node if `--advertise-addr` names another address. @throws CommandError, before any change, if the new one is not reachable or the quorum needs the node */
export async function correctAddress(setup: HostSetup, correction: Correction): Promise<void> {
  const { host, facts, node, peers, joinAddress } = correction;
  const choice = setup.choose(host);
  if (choice === undefined) return;
  const heading = `cannot change the address of ${setup.address.text} to ${choice.ip}:`;
  const unit = await readUnit(host, facts);
  const isInUse = node === undefined || (isReadyAs(node, 'worker') && advertises(node, choice.ip));
  if (unit === undefined) {
    if (node !== undefined && isInUse) return;
    throw new CommandError(
      `${heading} systemd does not start it with a plain, one-line SKEIN_OPTIONS; restart it yourself with --advertise-addr ${choice.ip}`,
    );
  }
  const written = flagIn(unit.options, 'advertise-remote-api');
  if (
    isInUse &&
    (written === undefined ? node !== undefined : endpointOf(written)?.host === choice.ip)
  ) {
    if (!unit.isGiven) await writeAddress(setup, unit, choice, false);
    return;
  }
  const results: PortResult[] = [];
  const senders = peers.flatMap((peer) => peer.host ?? []);
  for (const { port } of node === undefined ? [] : endpointsOf(node).slice(0, 1)) {
    const endpoint = { host: choice.ip, port };
    // A refusal at an address that is not the host's may come from another machine.
    const mustAccept = ![...host.own, host.dialled].includes(choice.ip);
    for (const from of senders)
      results.push(await setup.paths.tcp(from, host, endpoint, mustAccept));
    if (senders.length === 0) results.push(await testAlone(setup.paths, host, endpoint, false));
  }
  const closed = closedLines(results);
  if (closed.length > 0) throw listed(heading, closed, 'The node keeps its address');
  if (node?.managerStatus !== undefined) {
    const managers = clusterStatus(await correction.status());
    // A quorum that is already lost may need the new address to recover.
    const why = managers.answering < managers.needed ? undefined : whyQuorumNeeds(managers, node);
    if (why !== undefined) throw new CommandError(`${heading} ${why}`);
  }
  const isLeader = node?.managerStatus?.leader === true;
  const hasJoined =
    !isLeader && joinAddress !== undefined && flagIn(unit.options, 'join-addr') !== undefined;
  const options = hasJoined ? withFlag(unit.options, 'join-addr', joinAddress) : unit.options;
  await writeAddress(setup, { ...unit, options }, choice);
  if (isPublicIpv4(choice.ip))
    setup.report(
      'networks that exist keep their encryption setting; "skein problems" lists those that are now exposed',
    );
}

/** Opening ports to everybody is left to the user. */
async function warnOfUfw(setup: HostSetup, { firewall, shell }: Host): Promise<void> {
  if (firewall !== 'ufw') return;
  const rules = await shell('ufw status verbose', 'read the rules of ufw');
  if (/allow \(incoming\)|\b443\b.* ALLOW/.test(rules)) return;
  setup.report(
    'warning: ufw blocks the clients of routes and published ports; for routes, run "ufw allow 80,443/tcp" there',
  );
}

export type Tested = {
  readonly addresses: NodeAddresses;
  /** A line for each needed port that is not open. */
  readonly closedPorts: readonly string[];
};

export async function showAndTest(
  setup: HostSetup,
  control: Control,
  node: Node,
  peers: readonly Peer[],
): Promise<Tested> {
  const host = await inspectNetwork(setup.address);
  const addresses = addressesOf(node, host);
  for (const line of addressLines(addresses, host)) setup.report(line);
  if (isIPv6(addresses.advertise))
    setup.report(
      'warning: overlay networks cannot span this host and another, because tunnels need an IPv4 address',
    );
  await warnOfUfw(setup, host);
  if (peers.length > 0)
    return { addresses, closedPorts: await testPeers(setup, control, { node, host }, peers) };
  const results = await Promise.all(
    endpointsOf(node).map((each) => testAlone(setup.paths, host, each)),
  );
  for (const { state, line } of results) if (state === 'untested') setup.report(`warning: ${line}`);
  return { addresses, closedPorts: closedLines(results) };
}
