/** Forwards DNS queries for outside names to the host's resolvers, byte for byte (SPEC.md, rule NAM4). */
import { createSocket } from 'node:dgram';
import { connect, isIPv6 } from 'node:net';
import { loadHostDnsServers } from '../../shared/host/dns.ts';
import { framed, Unframer } from '../../shared/host/peers/datagrams.ts';
import { ioTimeout } from '../../shared/kit/io-timeout.ts';

export const FORWARD_LIMITS = {
  /** For all servers together. Docker Engine waits four seconds for the worker. */
  timeoutMs: 3500,
  /** Queries in progress: each holds a socket. */
  total: 1024,
  perClient: 256,
} as const;

/** As in the C library. */
const MAX_SERVERS = 3;
/** How long the host's settings are cached. */
const SETTINGS_TTL_MS = 1000;
const HEADER_BYTES = 12;
const SERVFAIL = 2;
const REFUSED = 5;

export type Transport = 'udp' | 'tcp';
type Server = { readonly host: string; readonly port: number };
type Servers = readonly Server[] | Promise<readonly Server[]>;
/** Sends a query, and returns a function that closes the socket. An undefined reply is a failure. */
type Send = (query: Buffer, server: Server, onReply: (reply?: Buffer) => void) => () => void;

export class DnsForwarder {
  readonly #readServers: () => Servers;
  #cached: { readonly servers: Servers; readonly untilMs: number } | undefined;
  readonly #pending = new Map<string, number>();
  #total = 0;

  constructor(readServers: () => Servers = hostServers) {
    this.#readServers = readServers;
  }

  /** Resolves with the reply, or with undefined if no server has one or a limit is reached. */
  async forward(query: Buffer, client: string, transport: Transport): Promise<Buffer | undefined> {
    const pending = this.#pending.get(client) ?? 0;
    if (pending >= FORWARD_LIMITS.perClient || this.#total >= FORWARD_LIMITS.total) {
      return undefined;
    }
    this.#count(client, 1);
    try {
      return await this.#ask(query, transport === 'udp' ? sendUdp : sendTcp);
    } finally {
      this.#count(client, -1);
    }
  }

  async #ask(query: Buffer, send: Send): Promise<Buffer | undefined> {
    const servers = (await this.#servers()).slice(0, MAX_SERVERS);
    const timeoutMs = FORWARD_LIMITS.timeoutMs / servers.length;
    for (const server of servers) {
      const reply = await exchange(send, query, server, timeoutMs);
      if (reply !== undefined && !isFailure(reply)) return reply;
    }
    return undefined;
  }

  #servers(): Servers {
    const nowMs = performance.now();
    if (this.#cached === undefined || this.#cached.untilMs <= nowMs) {
      this.#cached = { servers: this.#readServers(), untilMs: nowMs + SETTINGS_TTL_MS };
    }
    return this.#cached.servers;
  }

  #count(client: string, change: number): void {
    const pending = (this.#pending.get(client) ?? 0) + change;
    if (pending > 0) this.#pending.set(client, pending);
    else this.#pending.delete(client);
    this.#total += change;
  }
}

const hostServers = async (): Promise<readonly Server[]> =>
  (await loadHostDnsServers()).map((host) => ({ host, port: 53 }));

const isFailure = (reply: Buffer): boolean => [SERVFAIL, REFUSED].includes(reply.readUInt8(3) & 15);

async function exchange(
  send: Send,
  query: Buffer,
  server: Server,
  timeoutMs: number,
): Promise<Buffer | undefined> {
  const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
  const cancel = ioTimeout(timeoutMs, () => resolve(undefined));
  const close = send(query, server, (reply) => {
    if (reply === undefined) resolve(undefined);
    else if (reply.length >= HEADER_BYTES && reply.readUInt16BE() === query.readUInt16BE()) {
      resolve(reply);
    }
  });
  try {
    return await promise;
  } finally {
    cancel();
    close();
  }
}

/** Each query has a connected socket of its own, and so a random source port. */
const sendUdp: Send = (query, { host, port }, onReply) => {
  const socket = createSocket(isIPv6(host) ? 'udp6' : 'udp4');
  socket.on('error', () => onReply());
  socket.on('message', (reply) => onReply(reply));
  socket.once('connect', () => socket.send(query, (error) => error && onReply()));
  socket.connect(port, host);
  return () => socket.close();
};

const sendTcp: Send = (query, server, onReply) => {
  const socket = connect(server);
  const unframer = new Unframer();
  socket.on('error', () => onReply());
  socket.on('close', () => onReply());
  socket.on('data', (data: Buffer) => {
    for (const reply of unframer.take(data)) onReply(reply);
  });
  socket.write(framed(query));
  return () => socket.destroy();
};
