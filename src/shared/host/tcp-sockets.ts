/** Lists the TCP listeners of other processes, and resets their IPv4 connections, through netlink. It needs root. */
import { type FileHandle, open, readFile, stat } from 'node:fs/promises';
import { constants } from 'node:os';
import { setImmediate as nextIteration } from 'node:timers/promises';
import {
  ask,
  attribute,
  errnoOf,
  errorOf,
  findAttribute,
  netlinkRequest,
  NLM_F_ACK,
  NLM_F_DUMP,
  NO_NETLINK,
  openSocket,
  openSocketIn,
  PROTOCOLS,
  type Socket,
} from './netlink.ts';

export type TcpSocket = {
  readonly localAddress: string;
  readonly localPort: number;
  readonly remoteAddress: string;
  readonly remotePort: number;
  /** While its SYN is unanswered, the time until the kernel sends it again. */
  readonly synRetryMs: number | undefined;
  /** Its local port has a listener, so the remote side is the client. */
  readonly isAccepted?: boolean;
};

const TYPES = {
  done: 3,
  list: 20,
  destroy: 21,
  getNamespaceId: 90,
} as const;
const [AF_INET, AF_INET6, IPPROTO_TCP] = [2, 10, 6];
const STATES = { established: 1, synSent: 2, finWait1: 4, finWait2: 5 } as const;
/** In the other states the peer has closed its side, and the program may still have data to read. */
const STATE_MASK = Object.values(STATES).reduce((mask: number, state) => mask | (1 << state), 0);
/** Offsets in `inet_diag_msg`. */
const AT = {
  state: 1,
  id: 4,
  localPort: 4,
  remotePort: 6,
  local: 8,
  remote: 24,
  expires: 52,
  inode: 68,
} as const;
const ID_BYTES = 48;
const IPV4_MAPPED = Buffer.from('00000000000000000000ffff', 'hex');
const { ENOENT, ESTALE, EOPNOTSUPP } = constants.errno;

const uint32 = (value: number): Buffer => Buffer.from(Uint32Array.of(value).buffer);

/** Undefined if the container has stopped meanwhile. */
async function openNamespace(path: string): Promise<FileHandle | undefined> {
  try {
    return await open(path);
  } catch (error) {
    if (error instanceof Error && 'code' in error && error.code === 'ENOENT') return undefined;
    throw error;
  }
}

/** The paths of the mounted network namespaces that have these IDs, as `ip link` shows them. */
export async function namespacesWithIds(ids: ReadonlySet<number>): Promise<readonly string[]> {
  const mounts = await readFile('/proc/self/mountinfo', 'utf8');
  const found = new Map<number, string>();
  const socket = openSocket(PROTOCOLS.route);
  try {
    for (const [, escaped = ''] of mounts.matchAll(/^\S+ \S+ \S+ net:\[\d+\] (\S+)/gm)) {
      const path = escaped.replaceAll(/\\(\d{3})/g, (_, octal: string) =>
        String.fromCodePoint(Number.parseInt(octal, 8)),
      );
      await using file = await openNamespace(path);
      if (file === undefined) continue;
      // NETNSA_FD in the request, NETNSA_NSID in the answer.
      const answer = ask(
        socket,
        netlinkRequest(TYPES.getNamespaceId, 0, uint32(0), attribute(3, uint32(file.fd))),
      );
      const id =
        typeof answer === 'number'
          ? undefined
          : findAttribute(answer.subarray(4), 1)?.readInt32LE();
      if (id !== undefined && ids.has(id)) found.set(id, path);
    }
  } finally {
    socket?.close();
  }
  return [...found.values()];
}

/** Undefined for an IPv6 connection, and for a socket that no program has open. */
function socketOf(body: Buffer): TcpSocket | undefined {
  const skip = body[0] === AF_INET6 ? IPV4_MAPPED.length : 0;
  const isIpv4 = skip === 0 || body.subarray(AT.remote, AT.remote + skip).equals(IPV4_MAPPED);
  if (!isIpv4 || body.readUInt32LE(AT.inode) === 0) return undefined;
  const address = (at: number): string => body.subarray(at + skip, at + skip + 4).join('.');
  return {
    localAddress: address(AT.local),
    localPort: body.readUInt16BE(AT.localPort),
    remoteAddress: address(AT.remote),
    remotePort: body.readUInt16BE(AT.remotePort),
    synRetryMs: body[AT.state] === STATES.synSent ? body.readUInt32LE(AT.expires) : undefined,
  };
}

/** An `inet_diag_req_v2`. */
const diagRequest = (
  type: number,
  flags: number,
  family: number,
  { id = Buffer.alloc(ID_BYTES), states = STATE_MASK }: { id?: Buffer; states?: number },
): Buffer => netlinkRequest(type, flags, Buffer.of(family, IPPROTO_TCP, 0, 0), uint32(states), id);

/** Yields a few hundred sockets at a time. */
function* listSockets(
  diag: NonNullable<Socket>,
  family: number,
  states = STATE_MASK,
): Generator<readonly Buffer[]> {
  diag.send(diagRequest(TYPES.list, NLM_F_DUMP, family, { states }));
  for (;;) {
    const messages = diag.receive();
    const last = messages.at(-1);
    if (last === undefined) throw new Error(NO_NETLINK);
    if (last.type !== TYPES.list && errnoOf(last.body) !== 0) throw errorOf(errnoOf(last.body));
    yield messages.flatMap(({ type, body }) => (type === TYPES.list ? [body] : []));
    if (last.type === TYPES.done) return;
  }
}

const SOCKETS_AT_ONCE = 20;
const LISTEN_MASK = 1 << 10;
const DIAG_MESSAGE_BYTES = 72;
const INET_DIAG_SKV6ONLY = 11;

export type ListenerSocket = {
  readonly address: Buffer;
  readonly port: number;
  readonly isV6Only: boolean;
};

const listenerOf = (body: Buffer): ListenerSocket => ({
  address: body.subarray(AT.local, AT.local + (body[0] === AF_INET6 ? 16 : 4)),
  port: body.readUInt16BE(AT.localPort),
  isV6Only: findAttribute(body.subarray(DIAG_MESSAGE_BYTES), INET_DIAG_SKV6ONLY)?.[0] === 1,
});

/**
 * Unlike /proc/net/tcp, this does not walk the kernel's table of all connections. Undefined without netlink, or
 * without the right to enter the namespace.
 * @param namespaceFd undefined for the namespace of this process
 * @throws if the kernel lacks CONFIG_INET_DIAG
 */
export async function listenerSockets(namespaceFd?: number): Promise<ListenerSocket[] | undefined> {
  const diag =
    namespaceFd === undefined
      ? openSocket(PROTOCOLS.sockDiag)
      : openSocketIn(namespaceFd, PROTOCOLS.sockDiag);
  if (diag === undefined) return undefined;
  try {
    const found: ListenerSocket[] = [];
    const families = [AF_INET, AF_INET6].values();
    for (const bodies of families.flatMap((family) => listSockets(diag, family, LISTEN_MASK))) {
      found.push(...bodies.map(listenerOf));
      if (bodies.length > SOCKETS_AT_ONCE) await nextIteration();
    }
    return found;
  } finally {
    diag.close();
  }
}

/** The ID has the socket's cookie, so a newer connection with the same ports is not affected. */
function destroy(diag: Socket, body: Buffer): void {
  const id = body.subarray(AT.id, AT.id + ID_BYTES);
  const errno = ask(diag, diagRequest(TYPES.destroy, NLM_F_ACK, body.readUInt8(0), { id }));
  if (errno === EOPNOTSUPP) throw new Error('the kernel lacks CONFIG_INET_DIAG_DESTROY');
  if (typeof errno === 'number' && ![0, ENOENT, ESTALE].includes(errno)) throw errorOf(errno);
}

const DESTROYS_AT_ONCE = 100;

/**
 * Makes the selected sockets fail with ECONNABORTED. Other work of this thread runs in between.
 * @param namespace the path of a network namespace; undefined for that of this process
 */
export async function resetSockets(
  namespace: string | undefined,
  select: (socket: TcpSocket) => boolean,
): Promise<void> {
  await using file = namespace === undefined ? undefined : await openNamespace(namespace);
  if (namespace !== undefined && file === undefined) return;
  const diag = file ? openSocketIn(file.fd, PROTOCOLS.sockDiag) : openSocket(PROTOCOLS.sockDiag);
  if (diag === undefined) {
    // Docker has unmounted it, and not yet deleted the file.
    if (file && (await file.stat()).dev !== (await stat('/proc/self/ns/net')).dev) return;
    throw new Error(file ? "cannot enter a container's network namespace" : NO_NETLINK);
  }
  const listening = new Set<number>();
  const isSelected = (body: Buffer): boolean => {
    const socket = socketOf(body);
    if (socket === undefined) return false;
    return select({ ...socket, isAccepted: listening.has(socket.localPort) });
  };
  try {
    for (const { port } of (await listenerSockets(file?.fd)) ?? []) listening.add(port);
    const selected: Buffer[] = [];
    // Java connects to IPv4 addresses with IPv6 sockets.
    for (const family of [AF_INET, AF_INET6]) {
      for (const bodies of listSockets(diag, family)) {
        selected.push(...bodies.filter(isSelected));
        await nextIteration();
      }
    }
    for (const [index, body] of selected.entries()) {
      destroy(diag, body);
      if ((index + 1) % DESTROYS_AT_ONCE === 0) await nextIteration();
    }
  } finally {
    diag.close();
  }
}
