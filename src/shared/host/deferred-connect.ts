/**
 * A TCP connection whose local port is known before its first packet is sent. With TCP Fast Open, `connect` chooses
 * the port and leaves the SYN to the first write. A write without data sends an ordinary SYN.
 *
 * `bind` would also give the port. But it takes it from all destinations and programs, so clients could use up the
 * host's ephemeral ports.
 */
import { formatIpv4 } from '../model/addresses.ts';
import { type Endpoint, writeAddress } from './conntrack.ts';
import { loadFfi } from './ffi.ts';

const AF_INET = 2;
/** SOCK_STREAM, SOCK_NONBLOCK and SOCK_CLOEXEC. */
const SOCKET_TYPE = 1 | 0o4000 | 0o2000000;
const IPPROTO_TCP = 6;
/** TCP_FASTOPEN_CONNECT and TCP_FASTOPEN_NO_COOKIE. */
const OPTIONS = [30, 34];
const ON = Buffer.from(Int32Array.of(1).buffer);
const MSG_NOSIGNAL = 0x4000;

/** A `sockaddr_in`. */
const name = Buffer.alloc(16);
const nameLength = Buffer.from(Uint32Array.of(name.length).buffer);

const openLibc = () =>
  loadFfi().dlopen(null, {
    socket: { arguments: ['i32', 'i32', 'i32'], return: 'i32' },
    setsockopt: { arguments: ['i32', 'i32', 'i32', 'buffer', 'u32'], return: 'i32' },
    connect: { arguments: ['i32', 'buffer', 'u32'], return: 'i32' },
    getsockname: { arguments: ['i32', 'buffer', 'buffer'], return: 'i32' },
    send: { arguments: ['i32', 'buffer', 'u64', 'i32'], return: 'i64' },
    close: { arguments: ['i32'], return: 'i32' },
  }).functions;

let opened: ReturnType<typeof openLibc> | undefined;

export type DeferredConnection = {
  readonly from: Endpoint;
  /** Sends the SYN. Returns the descriptor, which the caller then owns. */
  readonly start: () => number;
  readonly abandon: () => void;
};

/**
 * Undefined if the kernel does not use TCP Fast Open.
 * @param to an IPv4 address
 */
export function deferredConnect(to: Endpoint): DeferredConnection | undefined {
  const libc = (opened ??= openLibc());
  name.writeUInt16LE(AF_INET);
  name.writeUInt16BE(to.port, 2);
  writeAddress(name, to.address, 4);
  const fd = libc.socket(AF_INET, SOCKET_TYPE, 0);
  if (fd < 0) throw new Error('cannot open a socket');
  const abandon = (): void => void libc.close(fd);
  if (OPTIONS.some((option) => libc.setsockopt(fd, IPPROTO_TCP, option, ON, ON.length) !== 0)) {
    abandon();
    return undefined;
  }
  const isDeferred = libc.connect(fd, name, name.length) === 0;
  libc.getsockname(fd, name, nameLength);
  const from = { address: formatIpv4(name.readUInt32BE(4)), port: name.readUInt16BE(2) };
  if (!isDeferred) {
    abandon();
    if (from.port === 0) throw new Error(`no route or free local port for ${to.address}`);
    // The kernel suspends Fast Open after other programs have had trouble with it.
    return undefined;
  }
  const start = (): number => {
    // This fails with EINPROGRESS. The socket's next write reports how the handshake ended.
    libc.send(fd, name, 0n, MSG_NOSIGNAL);
    return fd;
  };
  return { from, start, abandon };
}
