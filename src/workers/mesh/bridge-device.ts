/** What virtual IPs need from the kernel besides nftables: addresses on the bridge, hairpin ports, conntrack and sockets. */
import { readFile, writeFile } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { type Translated, translated } from '../../shared/host/conntrack.ts';
import { delegateRun } from '../../shared/host/delegated-run.ts';
import { namespacesWithIds, type TcpSocket, resetSockets } from '../../shared/host/tcp-sockets.ts';
import { whyOf } from '../../shared/kit/why.ts';
import { filterBridge } from './bridge-netfilter.ts';

const LIMITS = { timeoutMs: 60_000 };

/** Runs `ip` commands. An address, port or policy that has gone in the meantime is not an error. */
async function ipBatch(lines: readonly string[]): Promise<void> {
  if (lines.length === 0) return;
  try {
    await delegateRun('ip', ['-force', '-batch', '-'], {
      ...LIMITS,
      input: `${lines.join('\n')}\n`,
    });
  } catch (error) {
    const harmless =
      /^Command failed -|Address not found|Cannot assign|Cannot find device|No such [df]/;
    const messages = whyOf(error).split('\n');
    if (!messages.every((line) => harmless.test(line))) throw error;
  }
}

/** Established TCP connections stay with their task until it closes them, or is lost. */
const MOVABLE = { udp: ['-p', 'udp'], tcp: ['-p', 'tcp', '--state', 'SYN_SENT'] } as const;

/** Conntrack entries that lead from a virtual IP to a task. */
export type Flow = {
  readonly protocol: keyof typeof MOVABLE;
  readonly virtualIp: string;
  readonly task: string;
};

async function deleteEntries(filter: readonly string[]): Promise<void> {
  try {
    await delegateRun('conntrack', ['-D', ...filter], LIMITS);
  } catch (error) {
    if (!whyOf(error).includes(' 0 flow entries')) throw error;
  }
}

/** The IDs of the network namespaces of a bridge's containers. */
async function namespaceIds(device: string): Promise<ReadonlySet<number>> {
  const text = await delegateRun(
    'ip',
    ['-j', 'link', 'show', 'master', device, 'type', 'veth'],
    LIMITS,
  );
  return new Set(Array.from(text.matchAll(/"link_netnsid":(\d+)/g), ([, id]) => Number(id)));
}

/** The upper byte of the priority of Skein's IPsec policies. The rest identifies their owner. */
const POLICY_TAG = 0x73;
const BLOCKED_PROTOCOLS = [6, 17];

const selectors = (addresses: ReadonlySet<string>): string[] =>
  [...addresses].flatMap((address) =>
    BLOCKED_PROTOCOLS.map((protocol) => `dst ${address}/32 proto ${protocol} dir in`),
  );

export const kernel = {
  filterBridge,

  /**
   * Makes these the owner's addresses at which the host accepts no TCP or UDP. It uses IPsec policies, because a firewall
   * reload does not delete them. They do not apply to packets that the host forwards.
   *
   * @param open addresses that must not stay blocked by the policies of a bridge that is gone
   */
  async blockInput(
    owner: string,
    addresses: ReadonlySet<string>,
    open: readonly string[] = [],
  ): Promise<void> {
    const priority = (POLICY_TAG << 24) | (crc32(owner) >>> 8);
    const text = await delegateRun('ip', ['-o', 'xfrm', 'policy', 'list', 'dir', 'in'], LIMITS);
    const present = new Set<string>();
    for (const [, address = '', found] of text.matchAll(
      / dst ([\d.]+)\/32 .* block priority (\d+)/g,
    )) {
      const isLeftOver = Number(found) >>> 24 === POLICY_TAG && open.includes(address);
      if (Number(found) === priority || isLeftOver) present.add(address);
    }
    await ipBatch([
      ...selectors(addresses.difference(present)).map(
        (one) => `xfrm policy update ${one} action block priority ${priority}`,
      ),
      ...selectors(present.difference(addresses)).map((one) => `xfrm policy delete ${one}`),
    ]);
  },

  async devices(): Promise<ReadonlySet<string>> {
    const text = await readFile('/proc/net/dev', 'utf8');
    return new Set(Array.from(text.matchAll(/^\s*([^\s:]+):/gm), ([, name = '']) => name));
  },

  /** The /32 addresses of a bridge. Docker's gateway address has the prefix of its subnet. */
  async addresses(device: string): Promise<ReadonlySet<string>> {
    const text = await delegateRun('ip', ['-4', '-o', 'address', 'show', 'dev', device], LIMITS);
    return new Set(Array.from(text.matchAll(/ inet ([\d.]+)\/32 /g), ([, found = '']) => found));
  },

  changeAddresses: (device: string, add: Iterable<string>, remove: Iterable<string>) =>
    ipBatch([
      ...Array.from(add, (address) => `address replace ${address}/32 dev ${device}`),
      ...Array.from(remove, (address) => `address del ${address}/32 dev ${device}`),
    ]),

  /** Resolves with why running containers could not be notified of a new MAC address, or with ''. */
  async setMac(device: string, mac: string): Promise<string> {
    const text = await delegateRun('ip', ['-o', 'link', 'show', 'dev', device], LIMITS);
    // Until its address has been set, a bridge takes that of a port, so an equal one is set too.
    const isNew = !text.includes(`link/ether ${mac} `);
    const setting = `/proc/sys/net/ipv4/conf/${device}/arp_notify`;
    const problem = isNew ? await writeFile(setting, '1').then(() => '', whyOf) : '';
    await delegateRun('ip', ['link', 'set', 'dev', device, 'address', mac], LIMITS);
    return problem;
  },

  /** With br_netfilter, a connection that is balanced back to its own task must leave by the port it came in on. */
  async enableHairpin(device: string): Promise<void> {
    const text = await delegateRun(
      'ip',
      ['-o', '-d', 'link', 'show', 'master', device, 'type', 'veth'],
      LIMITS,
    );
    const ports = Array.from(
      text.matchAll(/^\d+: ([^@:\s]+).* hairpin off /gm),
      ([, name]) => name,
    );
    await ipBatch(ports.map((port) => `link set dev ${port} type bridge_slave hairpin on`));
  },

  /** `withUntranslated` adds the flows without destination NAT, whose `task` is their destination. */
  async movableFlows(
    protocol: Flow['protocol'],
    withUntranslated: boolean,
  ): Promise<readonly Flow[]> {
    const filter = [...MOVABLE[protocol], ...(withUntranslated ? [] : ['--dst-nat'])];
    const text = await delegateRun('conntrack', ['-L', '-f', 'ipv4', ...filter], LIMITS);
    const rows = text.matchAll(/ dst=([\d.]+) .*? src=([\d.]+) /g);
    return Array.from(rows, ([, virtualIp = '', task = '']) => ({ protocol, virtualIp, task }));
  },

  deleteFlows: ({ protocol, virtualIp, task }: Flow): Promise<void> =>
    deleteEntries([...MOVABLE[protocol], '--orig-dst', virtualIp, '--reply-src', task]),

  /** Resets the selected TCP sockets of the bridge's containers, and of the host, whose proxies connect to them. */
  async resetSockets(device: string, select: (socket: TcpSocket) => boolean): Promise<void> {
    // First, because the bridge may be gone.
    await resetSockets(undefined, select);
    const ids = await namespaceIds(device);
    const containers = await namespacesWithIds(ids);
    for (const namespace of containers) await resetSockets(namespace, select);
    // Unless they have just stopped.
    if (containers.length === 0 && !ids.isDisjointFrom(await namespaceIds(device)))
      throw new Error("the containers' network namespaces are not mounted where Skein runs");
  },

  /** A container's connection after this host's NAT; undefined if conntrack has no entry for it. */
  translated: (socket: TcpSocket): Translated | undefined =>
    translated({
      protocol: 'tcp',
      from: { address: socket.localAddress, port: socket.localPort },
      to: { address: socket.remoteAddress, port: socket.remotePort },
    }),

  /** The next packet of each connection is then balanced like a new one, and the task that gets it answers with a reset. */
  forgetConnections: (task: string): Promise<void> =>
    deleteEntries(['-p', 'tcp', '--reply-src', task, '--dst-nat']),
};

export type Kernel = typeof kernel;
