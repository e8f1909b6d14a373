/** Finds the network over which a new host and the leader reach each other (SET31). */
import type { Control } from '../../../shared/client/cluster.ts';
import { theCluster } from '../../../shared/client/lookup.ts';
import {
  isIngressNetwork,
  DEFAULT_NETWORK_DRIVER,
  networkDriver,
} from '../../../shared/model/networks/networks.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import { addressToward, isPrivateIpv4, managerCandidates } from './address-choice.ts';
import { isChosen } from './address-options.ts';
import { inspectHost } from './facts.ts';
import { type Host, sourceTo } from './host-network.ts';
import type { HostSetup } from './host-setup.ts';
import { readUnit, writeAddress } from './node-addresses.ts';
import { MESH_PORT } from './obstacles.ts';
import { Paths } from './paths.ts';
import type { Endpoint } from './ports.ts';

/** Each one that is silent takes seconds. */
export const CANDIDATES_MAX = 6;

type Meeting = {
  readonly setup: HostSetup;
  readonly control: Control;
  readonly host: Host;
  readonly leader: Host;
  /** What the leader advertises. */
  readonly current: Endpoint;
};

/** The best address of the leader that works, unless that is the current one. */
async function betterAddress(
  { setup, host, leader, current }: Meeting,
  paths: Paths,
): Promise<string | undefined> {
  const candidates = managerCandidates(leader, current.host, host).slice(0, CANDIDATES_MAX);
  if (candidates.length === 1) return undefined;
  for (const ip of candidates) {
    const source = addressToward(host, ip, await sourceTo(host, ip));
    const isCurrent = ip === current.host;
    const fits =
      !isPrivateIpv4(ip) || (isPrivateIpv4(source) && (setup.givenAddress ?? source) === source);
    if (source === undefined || !(fits || isCurrent)) continue;
    if ((await paths.tcp(host, leader, { ...current, host: ip })).state !== 'open') continue;
    if (isCurrent) return undefined;
    // Behind NAT, the way back may be known only after the join.
    if (!isPrivateIpv4(ip)) return ip;
    if ((await paths.tcp(leader, host, { host: source, port: MESH_PORT }, false)).state === 'open')
      return ip;
  }
  return undefined;
}

/** Nothing depends on the address yet: no other node, no client of a service, no network's MTU or encryption. */
async function isUnused(control: Control): Promise<boolean> {
  const [cluster, { nodes }, { services }, { networks }] = await Promise.all([
    theCluster(control),
    control.ListNodes({}),
    control.ListServices({}),
    control.ListNetworks({}),
  ]);
  return (
    // A restart would lock the manager.
    !cluster.spec.encryptionConfig.autoLockManagers &&
    nodes.length === 1 &&
    services.length === 0 &&
    networks.every(
      ({ spec }) => isIngressNetwork(spec) || networkDriver(spec) !== DEFAULT_NETWORK_DRIVER,
    )
  );
}

/**
 * One host cannot show which of its networks others share, so the second host settles the first one's address.
 * Returns the leader if it has moved. In a cluster that is in use, only prints the command that would move it.
 */
export async function settleLeader(meeting: Meeting): Promise<Node | undefined> {
  const { setup, control, leader, current } = meeting;
  const { ssh } = leader;
  // The certificate, and so the node's ID, can be read only by root.
  const mayMove = ssh !== undefined && leader.nodeId !== undefined && (await isUnused(control));
  const unit = mayMove ? await readUnit(leader, await inspectHost(ssh)) : undefined;
  const moves = unit !== undefined && !isChosen(unit);
  const ip = await betterAddress(
    meeting,
    moves ? setup.paths : new Paths(false, (line) => setup.report(line)),
  );
  if (ip === undefined) return undefined;
  const finding =
    isPrivateIpv4(ip) && !isPrivateIpv4(current.host)
      ? `shares a private network with the manager, which has ${ip} there`
      : `reaches the manager at ${ip}, but not at ${current.host}, which it advertises`;
  if (!moves || ssh === undefined) {
    const command = `skein node add ${ssh?.text ?? 'ssh://MANAGER'} --advertise-addr ${ip}`;
    setup.report(
      `${finding}; to use that address, run "${command}", and likewise for the other nodes`,
    );
    return undefined;
  }
  setup.report(finding);
  const ofLeader = setup.on(ssh);
  await writeAddress(ofLeader, unit, { ip, isOwn: leader.own.includes(ip), isGiven: false });
  return ofLeader.untilListed(control, unit.role, 'manager', ip);
}
