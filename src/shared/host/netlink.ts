/**
 * Netlink sockets. The classes ask the kernel whether `nft` or `ip` needs to run. Starting a program costs a node several milliseconds, which is
 * too much for a periodic check. Where netlink is unavailable, the answer is always that the program must run.
 */
import { closeSync, openSync } from 'node:fs';
import { getSystemErrorName } from 'node:util';
import { loadFfi } from './ffi.ts';

const AF_NETLINK = 16;
/** SOCK_RAW, SOCK_NONBLOCK and SOCK_CLOEXEC. */
const SOCKET_TYPE = 3 | 0o4000 | 0o2000000;
const POLLIN = 1;
const CLONE_NEWNET = 0x4000_0000;
export const PROTOCOLS = { route: 0, sockDiag: 4, netfilter: 12 } as const;

function openLibc() {
  if (process.platform !== 'linux' || loadFfi() === undefined) return false;
  return loadFfi().dlopen(null, {
    socket: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
    bind: { arguments: ['i32', 'buffer', 'u32'], return: 'i32' },
    poll: { arguments: ['buffer', 'u64', 'i32'], return: 'i32' },
    read: { arguments: ['i32', 'buffer', 'u64'], return: 'i64' },
    write: { arguments: ['i32', 'buffer', 'u64'], return: 'i64' },
    setns: { arguments: ['i32', 'i32'], return: 'i32' },
    close: { arguments: ['i32'], return: 'i32' },
  }).functions;
}

type Message = { readonly type: number; readonly body: Buffer };

/** The most that the kernel puts into one datagram of a dump. */
const DATAGRAM_BYTES = 32_768;
const ATTRIBUTE_TYPE_MASK = 0x3fff;
const aligned = (bytes: number): number => 4 * Math.ceil(bytes / 4);

let received: Buffer | undefined;
let opened: ReturnType<typeof openLibc> | undefined;

/** A socket that never blocks. `groups` is a bit mask of the notifications to receive. */
export function openSocket(protocol: number, groups = 0) {
  const libc = (opened ??= openLibc());
  if (libc === false) return undefined;
  const fd = libc.socket(AF_NETLINK, SOCKET_TYPE, protocol);
  if (fd < 0) return undefined;
  const address = Buffer.from(Uint32Array.of(AF_NETLINK, 0, groups).buffer);
  if (libc.bind(fd, address, address.length) < 0) return void libc.close(fd);
  return {
    /** Also true after an overflow or another error. */
    hasMessage: () => libc.poll(Buffer.from(Int32Array.of(fd, POLLIN).buffer), 1n, 0) !== 0,
    /** Returns the type of the first answer, which the kernel queues before the write returns, or 0 without one. */
    ask(request: Buffer): number {
      const header = Buffer.alloc(16);
      libc.write(fd, request, BigInt(request.length));
      libc.read(fd, header, BigInt(header.length));
      const type = header.readUInt16LE(4);
      // A dump has further messages.
      while (libc.read(fd, header, BigInt(header.length)) > 0n);
      return type;
    },
    send: (request: Buffer) => libc.write(fd, request, BigInt(request.length)) > 0n,
    /** The messages of the next datagram; none if the kernel has queued nothing. */
    receive(): Message[] {
      received ??= Buffer.alloc(DATAGRAM_BYTES);
      const length = Number(libc.read(fd, received, BigInt(received.length)));
      const data = Buffer.from(received.subarray(0, Math.max(length, 0)));
      const messages: Message[] = [];
      for (let at = 0; at < data.length; at += aligned(data.readUInt32LE(at))) {
        const body = data.subarray(at + 16, at + data.readUInt32LE(at));
        messages.push({ type: data.readUInt16LE(at + 4), body });
      }
      return messages;
    },
    close: () => void libc.close(fd),
  };
}

export type Socket = ReturnType<typeof openSocket>;

/** A socket stays in the network namespace in which it was opened. Only this thread enters it, and only for that call. */
export function openIn<T>(namespaceFd: number, open: () => T): T | undefined {
  const libc = (opened ??= openLibc());
  if (libc === false) return undefined;
  const own = openSync('/proc/thread-self/ns/net', 'r');
  const enter = (fd: number): boolean => libc.setns(fd, CLONE_NEWNET) === 0;
  try {
    // The first call shows that the thread may return.
    if (!enter(own) || !enter(namespaceFd)) return undefined;
    using entered = new DisposableStack();
    entered.defer(() => {
      if (!enter(own)) throw new Error("cannot return to the host's network namespace");
    });
    return open();
  } finally {
    closeSync(own);
  }
}

export const openSocketIn = (namespaceFd: number, protocol: number): Socket =>
  openIn(namespaceFd, () => openSocket(protocol));

/** A `nlmsghdr`, followed by the parts. */
export function netlinkRequest(type: number, flags: number, ...parts: readonly Buffer[]): Buffer {
  const request = Buffer.concat([Buffer.alloc(16), ...parts]);
  request.writeUInt32LE(request.length, 0);
  request.writeUInt16LE(type, 4);
  request.writeUInt16LE(NLM_F_REQUEST | flags, 6);
  return request;
}

export const NO_NETLINK = 'netlink is not available';
const NLMSG_ERROR = 2;

export const errnoOf = (body: Buffer): number => -body.readInt32LE(0);
export const errorOf = (errno: number): Error =>
  new Error(`the kernel answers ${getSystemErrorName(-errno)}`);

/** Sends a request that has one answer. Returns its body, or the error number, which is 0 for an acknowledgement. */
export function ask(socket: Socket, request: Buffer): Buffer | number {
  const [answer] = socket?.send(request) === true ? socket.receive() : [];
  if (answer === undefined) throw new Error(NO_NETLINK);
  return answer.type === NLMSG_ERROR ? errnoOf(answer.body) : answer.body;
}

export function attribute(type: number, ...parts: readonly Buffer[]): Buffer {
  const value = Buffer.concat(parts);
  const bytes = Buffer.alloc(aligned(4 + value.length));
  bytes.writeUInt16LE(4 + value.length, 0);
  bytes.writeUInt16LE(type, 2);
  value.copy(bytes, 4);
  return bytes;
}

/** The value of the attribute at this path of nested types. */
export function findAttribute(bytes: Buffer, ...path: readonly number[]): Buffer | undefined {
  let [at, end] = [0, bytes.length];
  for (const type of path) {
    while (at < end && (bytes.readUInt16LE(at + 2) & ATTRIBUTE_TYPE_MASK) !== type)
      at += aligned(bytes.readUInt16LE(at));
    if (at >= end) return undefined;
    end = at + bytes.readUInt16LE(at);
    at += 4;
  }
  return bytes.subarray(at, end);
}

const NFT = {
  newTable: 0x0a00,
  getTable: 0x0a01,
  newRule: 0x0a06,
  getRule: 0x0a07,
  newGeneration: 0x0a0f,
  getGeneration: 0x0a10,
  nameAttribute: 1,
  generationAttribute: 1,
} as const;
const NLM_F_REQUEST = 1;
export const NLM_F_ACK = 4;
export const NLM_F_DUMP = 0x300;
const FAMILIES: Readonly<Record<string, number>> = { inet: 1, ip: 2, bridge: 7 };

function tableRequest(table: string, type: number, flags = 0): Buffer {
  const [family = '', name = ''] = table.split(' ');
  const nfgenmsg = Buffer.of(FAMILIES[family] ?? 0, 0, 0, 0);
  return netlinkRequest(
    type,
    flags,
    nfgenmsg,
    attribute(NFT.nameAttribute, Buffer.from(`${name}\0`)),
  );
}

export class KernelTables {
  /** Stays open, because closing it waits for other programs' changes of the rules. */
  #socket: Socket;

  /** Whether the kernel confirms that it has an nftables table, given as family and name. */
  has(table: string): boolean {
    this.#socket ??= openSocket(PROTOCOLS.netfilter);
    return this.#socket?.ask(tableRequest(table, NFT.getTable)) === NFT.newTable;
  }

  /** Whether the kernel confirms that the table has at least one rule. */
  hasRules(table: string): boolean {
    this.#socket ??= openSocket(PROTOCOLS.netfilter);
    return this.#socket?.ask(tableRequest(table, NFT.getRule, NLM_F_DUMP)) === NFT.newRule;
  }

  /** A number that changes with every change of any table; undefined if the kernel does not report it. */
  generation(): number | undefined {
    this.#socket ??= openSocket(PROTOCOLS.netfilter);
    this.#socket?.send(netlinkRequest(NFT.getGeneration, 0, Buffer.alloc(4)));
    const [answer] = this.#socket?.receive() ?? [];
    if (answer?.type !== NFT.newGeneration) return undefined;
    return findAttribute(answer.body.subarray(4), NFT.generationAttribute)?.readUInt32BE();
  }

  close(): void {
    this.#socket?.close();
    this.#socket = undefined;
  }
}

/** Interfaces; the addresses, routes and rules of IPv4, and of IPv6; next hops. */
const ROUTING_GROUPS = 0x1 | 0xd0 | 0x4_0500 | 0x8000_0000;

export class RoutingChanges {
  #socket: Socket;

  /** Whether routing may have changed since the previous call. */
  take(): boolean {
    if (this.#socket?.hasMessage() === false) return false;
    // This discards the notifications, of which a router can have very many.
    this.close();
    this.#socket = openSocket(PROTOCOLS.route, ROUTING_GROUPS);
    return true;
  }

  close(): void {
    this.#socket?.close();
    this.#socket = undefined;
  }
}
