/** Single IPv4 entries of the kernel's connection tracking, through netlink. It needs root. */
import { constants } from 'node:os';
import { formatIpv4, ipv4Value } from '../model/addresses.ts';
import {
  ask,
  attribute,
  errorOf,
  findAttribute,
  netlinkRequest,
  NLM_F_ACK,
  openSocket,
  PROTOCOLS,
  type Socket,
} from './netlink.ts';

export type Endpoint = { readonly address: string; readonly port: number };

/** A connection as its first packet has it. */
export type Tuple = {
  readonly protocol: 'tcp' | 'udp';
  readonly from: Endpoint;
  readonly to: Endpoint;
};

const TYPES = { create: 0x100, get: 0x101, delete: 0x102 } as const;
const CTA = { original: 1, reply: 2, status: 3, sourceNat: 6, timeout: 7 } as const;
const IP_PROTOCOLS = { tcp: 6, udp: 17 } as const;
const AF_INET = 2;
const NESTED = 0x8000;
/** NLM_F_CREATE and NLM_F_EXCL. */
const ONLY_NEW = 0x600;
/** 30 seconds, in network byte order. The first packet replaces it with the protocol's own timeout. */
const TIMEOUT = Buffer.of(0, 0, 0, 30);
const IPS_SEEN_REPLY = 2;
const { ENOENT } = constants.errno;

/** Writes an IPv4 address in network byte order. */
export function writeAddress(bytes: Buffer, address: string, at: number): void {
  const value = ipv4Value(address);
  if (value === undefined) throw new Error(`${address} is not an IPv4 address`);
  bytes.writeUInt32BE(value, at);
}

const pair = (type: number, bytes: number): Buffer =>
  attribute(NESTED | type, attribute(1, Buffer.alloc(bytes)), attribute(2, Buffer.alloc(bytes)));

const emptyTuple = (type: number): Buffer =>
  attribute(
    NESTED | type,
    pair(1, 4),
    attribute(
      NESTED | 2,
      attribute(1, Buffer.alloc(1)),
      attribute(2, Buffer.alloc(2)),
      attribute(3, Buffer.alloc(2)),
    ),
  );

const emptyRequest = (type: number, flags: number, ...parts: readonly Buffer[]): Buffer =>
  netlinkRequest(type, flags, Buffer.of(AF_INET, 0, 0, 0), emptyTuple(CTA.original), ...parts);

const emptyCreation = (...ports: readonly Buffer[]): Buffer =>
  emptyRequest(
    TYPES.create,
    NLM_F_ACK | ONLY_NEW,
    emptyTuple(CTA.reply),
    attribute(CTA.timeout, TIMEOUT),
    attribute(NESTED | CTA.sourceNat, attribute(1, Buffer.alloc(4)), ...ports),
  );

/** Each proxied connection makes four requests, so they are built once and then filled in. */
const REQUESTS = {
  get: emptyRequest(TYPES.get, 0),
  delete: emptyRequest(TYPES.delete, NLM_F_ACK),
  create: emptyCreation(),
  createWithPort: emptyCreation(pair(3, 2)),
} as const;
/** Byte offsets in these requests, and in a tuple. */
const AT = { original: 20, reply: 72, source: 140, firstPort: 152, lastPort: 160 } as const;
const IN_TUPLE = { from: 12, to: 20, protocol: 32, fromPort: 40, toPort: 48 } as const;

function writeTuple(bytes: Buffer, { protocol, from, to }: Tuple, at: number): void {
  writeAddress(bytes, from.address, at + IN_TUPLE.from);
  writeAddress(bytes, to.address, at + IN_TUPLE.to);
  bytes.writeUInt8(IP_PROTOCOLS[protocol], at + IN_TUPLE.protocol);
  bytes.writeUInt16BE(from.port, at + IN_TUPLE.fromPort);
  bytes.writeUInt16BE(to.port, at + IN_TUPLE.toPort);
}

/** Stays open, because closing it waits for other programs' changes of the rules. */
let socket: Socket;

function request(bytes: Buffer, tuple: Tuple): Buffer | number {
  socket ??= openSocket(PROTOCOLS.netfilter);
  writeTuple(bytes, tuple, AT.original);
  return ask(socket, bytes);
}

export type Translated = { readonly from: string; readonly to: string; readonly hasReply: boolean };

/** The addresses of a connection after NAT; undefined if conntrack has no entry for it. */
export function translated(tuple: Tuple): Translated | undefined {
  const answer = request(REQUESTS.get, tuple);
  if (answer === ENOENT) return undefined;
  if (typeof answer === 'number') throw errorOf(answer);
  const attributes = answer.subarray(4);
  const field = (...path: readonly number[]): number =>
    findAttribute(attributes, ...path)?.readUInt32BE() ?? 0;
  return {
    from: formatIpv4(field(CTA.reply, 1, 2)),
    to: formatIpv4(field(CTA.reply, 1, 1)),
    hasReply: (field(CTA.status) & IPS_SEEN_REPLY) !== 0,
  };
}

export function deleteEntry(tuple: Tuple): void {
  const errno = request(REQUESTS.delete, tuple);
  if (typeof errno === 'number' && errno !== 0 && errno !== ENOENT) throw errorOf(errno);
}

/**
 * Makes the kernel give a connection another source, and undo that in its replies. Call it before the first packet.
 * The source gets another port if another connection to the same destination has its own.
 */
export function translateSource(tuple: Tuple, source: Endpoint): void {
  // An entry outlives its connection, so an earlier one may have had this local port.
  deleteEntry(tuple);
  // Given a port that is taken, the kernel would evict a closed connection, which the destination still has in TIME_WAIT.
  const isFree = translated({ ...tuple, from: tuple.to, to: source }) === undefined;
  const bytes = isFree ? REQUESTS.createWithPort : REQUESTS.create;
  writeTuple(bytes, { ...tuple, from: tuple.to, to: tuple.from }, AT.reply);
  writeAddress(bytes, source.address, AT.source);
  if (isFree) for (const at of [AT.firstPort, AT.lastPort]) bytes.writeUInt16BE(source.port, at);
  const errno = request(bytes, tuple);
  if (typeof errno === 'number' && errno !== 0) throw errorOf(errno);
}
