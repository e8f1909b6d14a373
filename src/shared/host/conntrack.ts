/** Single IPv4 entries of the kernel's connection tracking, through netlink. It needs root. */
import { constants } from 'node:os';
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

export const addressBytes = (address: string): Buffer =>
  Buffer.from(address.split('.').map(Number));
export const portBytes = (port: number): Buffer => Buffer.of(port >> 8, port & 255);

const pair = (type: number, first: Buffer, second: Buffer): Buffer =>
  attribute(NESTED | type, attribute(1, first), attribute(2, second));

const tupleBytes = (type: number, { protocol, from, to }: Tuple): Buffer =>
  attribute(
    NESTED | type,
    pair(1, addressBytes(from.address), addressBytes(to.address)),
    attribute(
      NESTED | 2,
      attribute(1, Buffer.of(IP_PROTOCOLS[protocol])),
      attribute(2, portBytes(from.port)),
      attribute(3, portBytes(to.port)),
    ),
  );

/** Stays open, because closing it waits for other programs' changes of the rules. */
let socket: Socket;

function request(type: number, flags: number, ...parts: readonly Buffer[]): Buffer | number {
  socket ??= openSocket(PROTOCOLS.netfilter);
  return ask(socket, netlinkRequest(type, flags, Buffer.of(AF_INET, 0, 0, 0), ...parts));
}

export type Translated = { readonly from: string; readonly to: string; readonly hasReply: boolean };

/** The addresses of a connection after NAT; undefined if conntrack has no entry for it. */
export function translated(tuple: Tuple): Translated | undefined {
  const answer = request(TYPES.get, 0, tupleBytes(CTA.original, tuple));
  if (answer === ENOENT) return undefined;
  if (typeof answer === 'number') throw errorOf(answer);
  const field = (...path: readonly number[]) => findAttribute(answer.subarray(4), ...path);
  return {
    from: field(CTA.reply, 1, 2)?.join('.') ?? '',
    to: field(CTA.reply, 1, 1)?.join('.') ?? '',
    hasReply: ((field(CTA.status)?.readUInt32BE() ?? 0) & IPS_SEEN_REPLY) !== 0,
  };
}

export function deleteEntry(tuple: Tuple): void {
  const errno = request(TYPES.delete, NLM_F_ACK, tupleBytes(CTA.original, tuple));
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
  const ports = isFree ? [pair(3, portBytes(source.port), portBytes(source.port))] : [];
  const errno = request(
    TYPES.create,
    NLM_F_ACK | ONLY_NEW,
    tupleBytes(CTA.original, tuple),
    tupleBytes(CTA.reply, { ...tuple, from: tuple.to, to: tuple.from }),
    attribute(CTA.timeout, TIMEOUT),
    attribute(NESTED | CTA.sourceNat, attribute(1, addressBytes(source.address)), ...ports),
  );
  if (typeof errno === 'number' && errno !== 0) throw errorOf(errno);
}
