/** The TCP addresses on which a container or this host listens, and its clients, from the kernel's tables. Nothing connects to them. */
import { existsSync } from 'node:fs';
import { open, readFile, readlink } from 'node:fs/promises';
import { SocketAddress } from 'node:net';
import { listenerSockets } from './tcp-sockets.ts';

const LISTEN = '0A';
const ROW = /^ *\d+: ([\dA-F]{8}|[\dA-F]{32}):([\dA-F]{4}) \S+ (\w+)/gm;
const CONNECTION = /^ *\d+: (\w+):(\w+) (\w+):(\w+) (?!0A)/;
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
const parse = (table: string): Listener[] =>
  [...table.matchAll(ROW)]
    .filter((row) => row[3] === LISTEN)
    .map(([, host = '', port = '']) => ({
      host: hostOf(Buffer.from(host, 'hex').swap32()),
      port: Number.parseInt(port, 16),
    }))
    .filter(isOfProgram);

/** `HOST:PORT` of each listener in the text of `net/tcp` or `net/tcp6`. */
export const listenersIn = (table: string): string[] =>
  [...new Set(parse(table).map(({ host, port }) => `${host}:${port}`))].toSorted();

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

/** Undefined if /proc does not show the container. */
export async function listenersOf(containerId: string, pid: number): Promise<string[] | undefined> {
  const tables = (await isInContainer(containerId, pid)) ? await readTables(pid) : undefined;
  return tables === undefined ? undefined : listenersIn(tables);
}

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
    found: tables === undefined ? undefined : parse(tables),
    wasCostly: tables !== undefined,
  };
}

/** The ports that other containers can reach, in ascending order. */
export function reachablePorts(listeners: readonly Listener[]): number[] {
  const reachable = listeners.filter(({ host }) => host !== '[::1]' && !host.startsWith('127.'));
  return [...new Set(reachable.map(({ port }) => port))].toSorted((a, b) => a - b);
}

async function hasAcceptedConnections({ pid }: Namespace): Promise<boolean> {
  const rows = (await readFile(`/proc/${pid}/net/snmp`, 'utf8')).match(/^Tcp:.*/gm) ?? [];
  const [names = [], values = []] = rows.map((row) => row.split(' '));
  return Number(values[names.indexOf('PassiveOpens')]) > 0;
}

/**
 * Whether others connect to these ports. The kernel lists a closed connection for a minute. Of earlier ones it has only
 * a count, which proves nothing if the container connects to itself, as a health check does.
 */
export async function clientsOf(
  namespace: Namespace,
  ports: readonly number[],
): Promise<'current' | 'earlier' | 'none'> {
  const isServed = (hex = ''): boolean => ports.includes(Number.parseInt(hex, 16));
  const tables = ['tcp', 'tcp6'].map((name) => `/proc/${namespace.pid}/net/${name}`);
  let callsItself = false;
  for (const path of tables.filter((each) => existsSync(each))) {
    await using file = await open(path);
    for await (const line of file.readLines({ autoClose: false })) {
      const [, host, port, peer, peerPort] = CONNECTION.exec(line) ?? [];
      if (host === peer) callsItself ||= isServed(port) || isServed(peerPort);
      else if (isServed(port)) return 'current';
    }
  }
  return !callsItself && (await hasAcceptedConnections(namespace)) ? 'earlier' : 'none';
}
