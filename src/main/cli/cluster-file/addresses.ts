/** Chooses the addresses of new servers, and compares the public ones of nodes (CFL16, CFL17). */
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import {
  detectedLabels,
  hasDetectedAddress,
  PUBLIC_ADDRESS_LABEL,
  publicAddresses,
} from '../../../shared/model/networks/public-addresses.ts';
import { advertisedAddress } from '../../../shared/model/nodes/engines.ts';
import type { Node } from '../../../shared/wire/gen/objects.ts';
import {
  addressToward,
  firstAddress,
  isPrivateIpv4,
  managerCandidates,
  natAddress,
} from '../setup/address-choice.ts';
import { type Host, sourceTo } from '../setup/host-network.ts';
import { MESH_PORT } from '../setup/obstacles.ts';
import { probeTcp } from '../setup/ports.ts';
import { CANDIDATES_MAX } from '../setup/shared-network.ts';
import type { Server } from './file.ts';
import type { Note } from './section.ts';
import type { Reachable, Survey } from './survey.ts';

export type PlannedAddress = { readonly ip: string | undefined; readonly note: string | undefined };

/** A firewall may hide the cluster's ports until set-up opens them, so SSH's port also shows that there is a path. */
async function reaches({ shell }: Host, to: Host, ip: string): Promise<boolean> {
  const outcome = await probeTcp(shell, { host: ip, port: MESH_PORT });
  if (outcome === 'open' || outcome === 'refused') return true;
  return (await probeTcp(shell, { host: ip, port: to.sshPort })) === 'open';
}

const addressFor = async ({ host }: Reachable, peer: string): Promise<string | undefined> =>
  addressToward(host, peer, await sourceTo(host, peer));

async function canJoinAt(server: Reachable, manager: Host, ip: string): Promise<boolean> {
  if (!isPrivateIpv4(ip)) return reaches(server.host, manager, ip);
  const source = (await addressFor(server, ip)) ?? '';
  if (!isPrivateIpv4(source) || (server.advertise_addr ?? source) !== source) return false;
  if (server.host.own.includes(ip) || manager.own.includes(source)) return false;
  const both = [reaches(server.host, manager, ip), reaches(manager, server.host, source)];
  return (await Promise.all(both)).every(Boolean);
}

/** The manager's best address that works for all the others. Closed ports are reported when a server joins. */
async function commonAddress(
  manager: Host,
  others: readonly Reachable[],
  current = firstAddress(manager),
): Promise<string | undefined> {
  if (current === undefined || others.length === 0) return current;
  const own = others.flatMap(({ host }) => host.own);
  const candidates = managerCandidates(manager, current, { own }).slice(0, CANDIDATES_MAX);
  if (candidates.length === 1) return current;
  const works = await Promise.all(
    candidates.map((ip) => Promise.all(others.map((each) => canJoinAt(each, manager, ip)))),
  );
  return (
    candidates.find((_, index) => works[index]?.every(Boolean)) ?? natAddress(manager) ?? current
  );
}

function noteOn({ host, role }: Reachable, ip = '', managerIp = ''): string | undefined {
  if (!isPrivateIpv4(ip)) return undefined;
  if (role === 'worker' && isPublicIpv4(managerIp))
    return `if NAT hides ${ip}, it advertises the address that the managers see; "advertise_addr" chooses one now`;
  if (ip === firstAddress(host)) return undefined;
  return `the cluster will depend on the private network of ${ip} (${host.devices.get(ip)}); "advertise_addr" chooses another address`;
}

/** For the blank servers, by their SSH address. Changes nothing. @param leader undefined before the cluster exists */
export async function chooseAddresses(
  { blank, members }: Survey,
  leader: Node | undefined,
): Promise<ReadonlyMap<string, PlannedAddress>> {
  const manager =
    leader === undefined
      ? blank.find(({ role }) => role === 'manager')
      : members.find(({ identity }) => identity.nodeId === leader.id);
  const others = blank.filter((each) => each !== manager);
  const managerIp =
    manager?.advertise_addr ??
    (leader === undefined
      ? manager && (await commonAddress(manager.host, others))
      : advertisedAddress(leader));
  const plan = async (server: Reachable): Promise<PlannedAddress> => {
    if (server.advertise_addr !== undefined) return { ip: server.advertise_addr, note: undefined };
    const ip =
      server === manager || managerIp === undefined
        ? managerIp
        : await addressFor(server, managerIp);
    const mayBeOutside = leader !== undefined && manager !== undefined && isPrivateIpv4(managerIp);
    const better = mayBeOutside
      ? await commonAddress(manager.host, [server], managerIp)
      : managerIp;
    const advice = `it does not reach the leader at ${managerIp}; open the ports, or set "advertise_addr" on the existing servers, such as ${better} on the leader`;
    return { ip, note: better === managerIp ? noteOn(server, ip, managerIp) : advice };
  };
  return new Map(
    await Promise.all(blank.map(async (each) => [each.address.text, await plan(each)] as const)),
  );
}

/** The public addresses that a new server will have if it advertises `ip`. */
export function plannedPublicAddresses({ host, labels, public_addr }: Reachable, ip = ''): string {
  const given = public_addr?.value ?? labels[PUBLIC_ADDRESS_LABEL];
  if (given !== undefined && given !== 'auto') return given;
  const ipv4 = [host.public.ipv4, ip, given ?? natAddress(host)].find(isPublicIpv4);
  return [ipv4, host.public.ipv6].filter((each) => each !== undefined).join(',') || 'none';
}

/** Whether the file leaves the public address open, and the node has stored another one than SSH connects to. */
function differsFromSsh({ host, labels, public_addr }: Reachable, node: Node): boolean {
  if (public_addr !== undefined || PUBLIC_ADDRESS_LABEL in labels) return false;
  const { ipv4 } = publicAddresses(node);
  const isStored = PUBLIC_ADDRESS_LABEL in node.spec.annotations.labels && ipv4.length > 0;
  return isStored && isPublicIpv4(host.dialled) && ipv4.every((ip) => ip !== host.dialled);
}

/** The labels that replace a detected address which the server no longer has. */
export function redetectedLabels(server: Reachable, node: Node): Server['labels'] {
  if (!hasDetectedAddress(node.spec.annotations.labels) || !differsFromSsh(server, node)) return {};
  const { dialled = '', own } = server.host;
  const ipv6 = publicAddresses(node).ipv6.flatMap((ip) =>
    own.includes(ip) ? ip : (server.host.public.ipv6 ?? []),
  );
  return detectedLabels([dialled, ...ipv6]);
}

export function publicAddressNotes(server: Reachable, node: Node): readonly Note[] {
  const { labels } = node.spec.annotations;
  if (hasDetectedAddress(labels) || !differsFromSsh(server, node)) return [];
  const detail = `${labels[PUBLIC_ADDRESS_LABEL]} stays, because it may be a floating IP, but SSH connects to ${server.host.dialled}; write the right one as "public_addr"`;
  return [{ kind: 'note', subject: `public address of ${server.address.text}`, detail }];
}
