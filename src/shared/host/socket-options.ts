/** Linux's options of a socket that Node.js has no method for. Elsewhere, and on a closed socket, none applies. */
import type { Socket as UdpSocket } from 'node:dgram';
import type { Server, Socket } from 'node:net';
import { loadFfi } from './ffi.ts';

type Option = readonly [level: number, name: number];

const SO_REUSEADDR: Option = [1, 2];
const SO_RCVBUF: Option = [1, 8];
const SO_LINGER: Option = [1, 13];
const SO_MEMINFO: Option = [1, 55];
const TCP_INFO: Option = [6, 11];
const TCP_NOTSENT_LOWAT: Option = [6, 25];

/** Byte offsets of `tcpi_state`, `tcpi_retransmits`, `SK_MEMINFO_RMEM_ALLOC` and `SK_MEMINFO_WMEM_QUEUED`. */
const AT = { state: 0, retransmits: 2, received: 0, queued: 20 } as const;
const TCP_CLOSE = 7;
const RESET_CHECK_MS = 1000;

function openLibc() {
  if (process.platform !== 'linux' || loadFfi() === undefined) return false;
  return loadFfi().dlopen(null, {
    getsockopt: { arguments: ['i32', 'i32', 'i32', 'buffer', 'buffer'], return: 'i32' },
    getsockname: { arguments: ['i32', 'buffer', 'buffer'], return: 'i32' },
    setsockopt: { arguments: ['i32', 'i32', 'i32', 'buffer', 'u32'], return: 'i32' },
  }).functions;
}

let libc: ReturnType<typeof openLibc> | undefined;
const value = Buffer.alloc(24);
const length = Buffer.alloc(4);

/** Node.js has no public way to get it. */
function udpHandleOf(socket: UdpSocket): { fd: number; recvStop(): void } | undefined {
  const key = Object.getOwnPropertySymbols(socket).find(
    ({ description }) => description === 'state symbol',
  );
  return key && Reflect.get(socket, key)?.handle;
}

/** Negative if the socket is not open. */
export const descriptorOf = (socket: Socket | Server | UdpSocket): number =>
  Number(('bind' in socket ? udpHandleOf(socket) : Reflect.get(socket, '_handle'))?.fd ?? -1);

/** The socket can still send. */
export const stopReceiving = (socket: UdpSocket): void => udpHandleOf(socket)?.recvStop();

export function boundPort(fd: number): number {
  value.fill(0);
  length.writeUInt32LE(value.length);
  libc ??= openLibc();
  if (libc !== false) libc.getsockname(fd, value, length);
  return value.readUInt16BE(2);
}

/** Zeros if the socket does not have the option. Valid until the next call. */
function read(socket: Socket, [level, name]: Option): Buffer {
  value.fill(0);
  length.writeUInt32LE(value.length);
  libc ??= openLibc();
  if (libc !== false) libc.getsockopt(descriptorOf(socket), level, name, value, length);
  return value;
}

function write(
  socket: Socket | UdpSocket,
  [level, name]: Option,
  ...numbers: readonly number[]
): void {
  for (const [at, number] of numbers.entries()) value.writeInt32LE(number, 4 * at);
  libc ??= openLibc();
  if (libc !== false) libc.setsockopt(descriptorOf(socket), level, name, value, 4 * numbers.length);
}

/** How often the oldest unacknowledged packet has timed out. */
export const retransmitsOf = (socket: Socket): number =>
  read(socket, TCP_INFO).readUInt8(AT.retransmits);

/** Whether the peer has reset the connection. A socket that is not being read emits no event for that. */
export const wasReset = (socket: Socket): boolean =>
  read(socket, TCP_INFO).readUInt8(AT.state) === TCP_CLOSE;

/**
 * For the TLS socket of an HTTP/2 session. If Node.js replies to frames that arrived before a reset, the session can
 * wait for that write forever, and no longer reads.
 */
export function destroyAfterReset(socket: Socket): void {
  let isReset = false;
  const timer = setInterval(() => {
    // One more period lets a working session read the data that came before the reset.
    if (isReset) socket.destroy();
    isReset = wasReset(socket);
  }, RESET_CHECK_MS).unref();
  socket.once('close', () => clearInterval(timer));
}

/** The memory of the socket's queues, which the kernel charges to the process's cgroup. */
export function kernelBytes(socket: Socket): number {
  const info = read(socket, SO_MEMINFO);
  return info.readUInt32LE(AT.received) + info.readUInt32LE(AT.queued);
}

/** Limits the data that waits to be sent. Data in flight is not limited, so a distant peer loses no speed. */
export const limitUnsent = (socket: Socket, bytes: number): void =>
  write(socket, TCP_NOTSENT_LOWAT, bytes);

/** This also limits the data per round trip. The kernel doubles the value that it is given. */
export const limitUnread = (socket: Socket, bytes: number): void =>
  write(socket, SO_RCVBUF, bytes / 2);

/**
 * Resets the connection, and frees its queues at once. Use it instead of `resetAndDestroy`, which fails with TLS, and
 * never closes a socket that is ending: its descriptor leaks, and its thread cannot exit.
 */
export function reset(socket: Socket): void {
  write(socket, SO_LINGER, 1, 0);
  if (libc === false && !socket.writableEnded && !('encrypted' in socket)) socket.resetAndDestroy();
  else socket.destroy();
}

/**
 * Makes the kernel reset the connection if it closes before `end` has passed on all data, even if this process is
 * killed. Otherwise a stream that is cut would look complete (MSH17).
 */
export function resetUnlessEnded(socket: Socket): void {
  write(socket, SO_LINGER, 1, 0);
  socket.off('finish', closeNormally).on('finish', closeNormally);
}

function closeNormally(this: Socket): void {
  write(this, SO_LINGER, 0, 0);
}

/** Node.js allows reuse on a UDP socket that it is given, so another user's program could take the port's datagrams. */
export const forbidAddressReuse = (socket: UdpSocket): void => write(socket, SO_REUSEADDR, 0);

/** After a normal close, the kernel keeps unsent data for minutes if the peer does not read. This frees it at the close. */
export function abandonQueues(socket: Socket): void {
  if (kernelBytes(socket) > 0) write(socket, SO_LINGER, 1, 0);
}
