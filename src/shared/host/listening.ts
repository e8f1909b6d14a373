/** The TCP addresses on which a container or this host listens, from the kernel's tables. Nothing connects to them. */
import { open, readFile, readlink } from 'node:fs/promises';
import { SocketAddress } from 'node:net';
import { listenerSockets } from './tcp-sockets.ts';

const LISTEN = '0A';
const ROW = /^ *\d+: ([\dA-F]{8}|[\dA-F]{32}):([\dA-F]{4}) \S+ (\w+)/gm;
/** Docker Engine's DNS server, which listens in every container. */
const ENGINE_DNS = '127.0.0.11';

/** `host` is an IPv4 address, or an IPv6 address in brackets. */
export type Listener = {
  readonly host: string;
  readonly port: number;
  readonly isV6Only?: boolean;
};

function hostOf(bytes: Buffer): string {
  if (bytes.length === 4) return bytes.join('.');
  const full = bytes.toString('hex').replaceAll(/.{4}(?!$)/g, '$&:');
  const { address } = new SocketAddress({ address: full, family: 'ipv6' });
  return /^::ffff:([\d.]+)$/.exec(address)?.[1] ?? `[${address}]`;
}

const isOfProgram = ({ host }: Listener): boolean => host !== ENGINE_DNS;

/** The kernel prints an address as little-endian words. */
export const listenersIn = (table: string): Listener[] =>
  [...table.matchAll(ROW)]
    .filter((row) => row[3] === LISTEN)
    .map(([, host = '', port = '']) => ({
      host: hostOf(Buffer.from(host, 'hex').swap32()),
      port: Number.parseInt(port, 16),
    }))
    .filter(isOfProgram);

/** Listeners come first, so the connections of a busy program are not read. Undefined if the file cannot be read. */
async function readListenerRows(path: string): Promise<string | undefined> {
  try {
    await using file = await open(path);
    let text = '';
    for await (const line of file.readLines({ autoClose: false })) {
      const [row] = line.matchAll(ROW);
      if (row !== undefined && row[3] !== LISTEN) break;
      text += `${line}\n`;
    }
    return text;
  } catch {
    return undefined;
  }
}

async function readTables(pid: number | 'self'): Promise<string | undefined> {
  const ipv4 = await readListenerRows(`/proc/${pid}/net/tcp`);
  return ipv4 && ipv4 + ((await readListenerRows(`/proc/${pid}/net/tcp6`)) ?? '');
}

/** False if the process is gone, or the engine's PIDs are those of another namespace or machine. */
const isInContainer = async (containerId: string, pid: number): Promise<boolean> =>
  (await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '')).includes(containerId);

/** A process in a network namespace. Those with the same `key` have the same listeners. */
export type Namespace = { readonly key: string; readonly pid: number | 'self' };

export const OWN_NAMESPACE: Namespace = { key: 'self', pid: 'self' };

/** Undefined if /proc does not show the container. */
export async function namespaceOf(
  containerId: string,
  pid: number,
): Promise<Namespace | undefined> {
  if (!(await isInContainer(containerId, pid))) return undefined;
  // Only root may read the link of another user's process.
  return { key: await readlink(`/proc/${pid}/ns/net`).catch(() => containerId), pid };
}

/** Undefined where netlink cannot be used, for which the caller has another way. */
async function askNetlink({ pid }: Namespace): Promise<Listener[] | undefined> {
  try {
    await using file = pid === 'self' ? undefined : await open(`/proc/${pid}/ns/net`);
    return (await listenerSockets(file?.fd))
      ?.map(({ address, ...rest }) => ({ host: hostOf(address), ...rest }))
      .filter(isOfProgram);
  } catch {
    return undefined;
  }
}

export type Listeners = {
  /** Undefined if they cannot be read. */
  readonly found: readonly Listener[] | undefined;
  /** They were read from /proc, for which the kernel walks its whole table of connections. */
  readonly wasCostly: boolean;
};

export async function readListeners(namespace: Namespace): Promise<Listeners> {
  const found = await askNetlink(namespace);
  if (found !== undefined) return { found, wasCostly: false };
  const tables = await readTables(namespace.pid);
  return {
    found: tables === undefined ? undefined : listenersIn(tables),
    wasCostly: tables !== undefined,
  };
}

/** Undefined if /proc does not show the container. */
export async function listenersOf(
  containerId: string,
  pid: number,
): Promise<readonly Listener[] | undefined> {
  const namespace = await namespaceOf(containerId, pid);
  return namespace && (await readListeners(namespace)).found;
}

/** Routes, published ports and virtual IPs lead to a container's IPv4 address. */
const isReachable = ({ host, isV6Only }: Listener): boolean =>
  host.startsWith('[') ? host === '[::]' && isV6Only !== true : !host.startsWith('127.');

/** The ports that others can reach, in ascending order. */
export const reachablePorts = (listeners: readonly Listener[]): number[] =>
  [...new Set(listeners.filter(isReachable).map(({ port }) => port))].toSorted((a, b) => a - b);
