/** What set-up finds out about a host's addresses, routes, listeners and firewall. */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { ClientError } from '../../../shared/client/errors.ts';
import { run } from '../../../shared/host/run.ts';
import { shellQuote } from '../../../shared/kit/shell-quote.ts';
import { whyOf } from '../../../shared/kit/why.ts';
import { isPublicIpv4 } from '../../../shared/model/networks/network-encryption.ts';
import { isPublicIpv6 } from '../../../shared/model/networks/public-addresses.ts';
import { isDockerBridge } from '../../../shared/model/networks/tunnels.ts';
import { destinationOf, type SshAddress } from '../../cluster/ssh/address.ts';
import { runScript } from '../../cluster/ssh/script.ts';
import { identityIn, PRINT_CERTIFICATE, valuesOf } from './facts.ts';
import type { Endpoint, Shell } from './ports.ts';

const TIMEOUT = { timeoutMs: 60_000 } as const;

export type HostNetwork = {
  readonly nodeId: string | undefined;
  /** Those of the interface with the largest MTU come first, so a private link precedes a VPN. */
  readonly own: readonly string[];
  /** The interface of each own address. */
  readonly devices: ReadonlyMap<string, string>;
  /** The own addresses that a node would report as public. */
  readonly public: Readonly<Record<'ipv4' | 'ipv6', string | undefined>>;
  /** The port at which the SSH connection arrived. */
  readonly sshPort: number;
  /** The address at which the SSH connection arrived. */
  readonly arrived: string | undefined;
  /** The IPv4 address of the name that was given to SSH. Behind NAT, it is not one of `own`. */
  readonly dialled: string | undefined;
  /** The source address of the default IPv4 route. */
  readonly outgoing: string | undefined;
  /** Empty if the host has no `ss`. */
  readonly listeners: readonly Endpoint[];
  readonly firewall: 'ufw' | 'firewalld' | undefined;
};

export type Host = HostNetwork & {
  readonly name: string;
  /** Undefined for the host that runs this command. */
  readonly ssh: SshAddress | undefined;
  readonly shell: Shell;
};

/** Only looks the route up, and sends nothing. */
const printSource = (to: string): string =>
  `ip -o route get ${shellQuote(to)} 2>/dev/null | sed -n 's/.* src \\([^ ]*\\).*/source=\\1/p'`;

const SCRIPT = `set +e
${PRINT_CERTIFICATE}
echo "ssh=$SSH_CONNECTION"
ip -o address show up 2>/dev/null | sed -n 's/^[0-9]*: \\([^ ]*\\) *inet6* \\([0-9a-f.:]*\\).* scope global/own=\\2 \\1/p'
ip -o link 2>/dev/null | sed -n 's/^[0-9]*: \\([^:@]*\\).* mtu \\([0-9]*\\).*/mtu \\1=\\2/p'
${printSource('192.0.2.1')}
ss -Hltn 2>/dev/null | while read -r _ _ _ at _; do echo "listener=$at"; done
ufw status 2>/dev/null | grep -qx 'Status: active' && echo firewall=ufw
systemctl is-active --quiet firewalld 2>/dev/null && echo firewall=firewalld
true`;

/** Whether another host could reach this address. It is also safe in a script. */
export const isUsable = (text = ''): boolean =>
  isIP(text) !== 0 && !/^(?:0\.|127\.|169\.254\.|::|fe80:)|%/i.test(text);

export function networkIn(output: string, dialled?: string): HostNetwork {
  const all = (key: string): readonly string[] => valuesOf(output, key);
  const mtuOf = (device = ''): number => Number(all(`mtu ${device}`)[0] ?? 0);
  const arrived = [all('ssh')[0]?.split(' ')[2] ?? ''].filter(isUsable);
  const rows = all('own')
    .map((line) => line.split(' '))
    .filter(([ip, device = '']) => isUsable(ip) && !isDockerBridge(device));
  const stable = rows
    .filter((words) => !words.some((word) => /^(?:temporary|deprecated|dadfailed)$/.test(word)))
    .map(([ip = '']) => ip);
  const own = rows.toSorted(([, a], [, b]) => mtuOf(b) - mtuOf(a)).map(([ip = '']) => ip);
  return {
    nodeId: identityIn(output)?.nodeId,
    own: [...new Set([...own, ...arrived])],
    devices: new Map(rows.map(([ip = '', device = '']) => [ip, device])),
    public: { ipv4: stable.find(isPublicIpv4), ipv6: stable.find(isPublicIpv6) },
    sshPort: Number(all('ssh')[0]?.split(' ')[3] ?? 22),
    arrived: arrived[0],
    dialled,
    outgoing: all('source').find(isUsable),
    listeners: all('listener').flatMap((text) => {
      const [, host, port] = /^\[?([\da-f.:*]+)\]?:(\d+)$/.exec(text) ?? [];
      return host === undefined ? [] : { host, port: Number(port) };
    }),
    firewall: (['ufw', 'firewalld'] as const).find((name) => all('firewall').includes(name)),
  };
}

/** Undefined for a name that may belong to a proxy, or to a gateway that forwards a single port. */
export function dialledNameIn(
  sshConfig: string,
  serverPort: string | undefined,
): string | undefined {
  const value = (key: string): string | undefined =>
    new RegExp(`^${key} (.*)`, 'm').exec(sshConfig)?.[1];
  const isDirect = value('proxycommand') === undefined && value('port') === serverPort;
  return isDirect ? value('hostname') : undefined;
}

/** The address of a name as this machine sees it. A name may have none, or only one that a jump host knows. */
const ipv4Of = (name: string): Promise<string | undefined> =>
  lookup(name, 4).then(
    ({ address }) => (isIP(address) === 4 && isUsable(address) ? address : undefined),
    () => undefined,
  );

const localShell: Shell = (script, action) =>
  run('/bin/sh', ['-ec', `export LC_ALL=C\n${script}`], TIMEOUT).catch((error: unknown) => {
    throw new ClientError('failed', `cannot ${action} on this host: ${whyOf(error)}`);
  });

/** Changes nothing. */
export async function inspectNetwork(ssh: SshAddress | undefined, asRoot = true): Promise<Host> {
  const shell: Shell =
    ssh === undefined ? localShell : (script, action) => runScript(ssh, script, { action, asRoot });
  const output = await shell(SCRIPT, 'read the addresses');
  const config = ssh === undefined ? '' : await run('ssh', ['-G', ...destinationOf(ssh)], TIMEOUT);
  const name = dialledNameIn(config, valuesOf(output, 'ssh')[0]?.split(' ')[3]);
  const dialled = name === undefined ? undefined : await ipv4Of(name);
  return { ...networkIn(output, dialled), name: ssh?.host ?? 'this host', ssh, shell };
}

/** The host's own address on its route to another host, in whichever routing table. */
export async function sourceTo({ shell }: Host, to: string): Promise<string | undefined> {
  return valuesOf(await shell(printSource(to), 'look up a route'), 'source').find(isUsable);
}
