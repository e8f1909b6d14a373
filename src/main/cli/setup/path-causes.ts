/** Why a port is closed, and the fix (SET32). Pure. */
import { isIPv4 } from 'node:net';
import { isPrivateIpv4 } from './address-choice.ts';
import type { Host } from './host-network.ts';
import type { Endpoint, TcpOutcome, UdpOutcome } from './ports.ts';

export type Path = {
  readonly from: Host;
  /** Undefined if this command cannot log in there. */
  readonly to: Host | undefined;
  readonly endpoint: Endpoint;
  /** The sender's address, as the receiver sees it. */
  readonly source: string | undefined;
  /** A rule in ufw has been tried. */
  readonly isUfwTried?: boolean;
};

/** The ports are in the order in which ufw lists them. */
export const ufwRule = (protocol: string, source: string, ports: readonly number[]): string =>
  `allow proto ${protocol} from ${source} to any port ${[...new Set(ports)].toSorted((a, b) => a - b).join(',')}`;

function firewallFix(
  protocol: string,
  { to, endpoint: { port }, source = 'any', isUfwTried }: Path,
): string {
  if (to?.firewall === undefined) return 'open the port (docs/reference/ports-and-files.md)';
  if (isUfwTried === true)
    return `allowing it in ufw on ${to.name} did not help, so look for a deny rule or another firewall`;
  const command =
    to.firewall === 'ufw'
      ? `ufw prepend ${ufwRule(protocol, source, [port])}`
      : `firewall-cmd --permanent --add-port=${port}/${protocol} && firewall-cmd --reload`;
  const zone =
    to.firewall === 'ufw'
      ? ''
      : ' in the default zone; add --zone if "firewall-cmd --get-active-zones" shows another for that interface or sender';
  return `${to.firewall} is active on ${to.name}, where "${command}" opens the port${zone}`;
}

function wrongAddress({ from, to, endpoint: { host }, source }: Path): string | undefined {
  if (to !== from && from.own.includes(host))
    return `${from.name} has that address itself, so the hosts are in different networks`;
  if (to !== undefined && isIPv4(host) && ![...to.own, to.dialled].includes(host))
    return `${to.name} does not have that address, but ${to.own.join(', ')}; forward the port to it, or correct the address with --advertise-addr`;
  return isPrivateIpv4(host) && !isPrivateIpv4(source)
    ? `that address is private, and ${from.name} has no private network that leads to it`
    : undefined;
}

function notListening({ to, endpoint }: Path): string | undefined {
  if (to === undefined || to.listeners.length === 0) return undefined;
  const hosts = to.listeners.filter(({ port }) => port === endpoint.port).map(({ host }) => host);
  if (hosts.length === 0) return `nothing listens on that port on ${to.name}; check its daemon log`;
  const fitting = ['*', isIPv4(endpoint.host) ? '0.0.0.0' : '::', endpoint.host];
  return hosts.some((host) => fitting.includes(host))
    ? undefined
    : `${to.name} listens only on ${hosts.join(', ')}; correct its address with --advertise-addr`;
}

export function tcpFailure(path: Path, outcome: Exclude<TcpOutcome, 'open' | 'untested'>): string {
  const { from, to, endpoint } = path;
  const subject = `TCP ${endpoint.port} from ${from.name} to ${endpoint.host}`;
  const fix = firewallFix('tcp', path);
  if (outcome === 'unresolved') return `${subject} fails: ${from.name} cannot resolve that name`;
  if (outcome === 'unrouted') return `${subject} fails: ${from.name} has no route to that address`;
  if (outcome === 'refused') {
    const stopped = (to?.listeners.length ?? 0) === 0 ? 'the node does not listen there, or ' : '';
    const cause =
      wrongAddress(path) ?? notListening(path) ?? `${stopped}a firewall rejects them; ${fix}`;
    return `${subject} refuses connections: ${cause}`;
  }
  const apart = isPrivateIpv4(endpoint.host)
    ? 'the hosts are in different private networks, or '
    : '';
  const firewall = `a firewall of the hosts or their provider ${outcome === 'silent' ? 'drops' : 'rejects'} it`;
  return `${subject} is blocked: ${wrongAddress(path) ?? `${apart}${firewall}; ${fix}`}`;
}

export function udpFailure(path: Path, outcome: Exclude<UdpOutcome, 'open'>): string {
  const { from, endpoint, source = 'ADDRESS' } = path;
  const causes = {
    network:
      wrongAddress(path) ??
      `datagrams do not arrive; open the port in the provider's firewall, and for outgoing traffic on ${from.name}`,
    routing: `datagrams arrive, but are not delivered; check the receiver's route back to ${source} (rp_filter) and its prerouting rules`,
    senders: `the cluster does not know the sender's address; add it with "skein cluster update --mesh-allow"`,
    firewall: `datagrams arrive, and the receiver's own firewall drops them; ${firewallFix('udp', path)}`,
  };
  return `UDP ${endpoint.port} from ${from.name} to ${endpoint.host} is blocked: ${causes[outcome]}`;
}
