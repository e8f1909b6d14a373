/** Decodes DNS queries and encodes the replies of the worker's DNS server. */
import {
  type Answer,
  AUTHORITATIVE_ANSWER,
  decode,
  type DecodedPacket,
  encode,
  type Question,
  RECURSION_AVAILABLE,
  RECURSION_DESIRED,
  TRUNCATED_RESPONSE,
} from 'dns-packet';
import { formatAddress, ipv4Value, parseAddress } from '../../shared/model/addresses.ts';
import type { Transport } from './dns-forwarder.ts';

export const Rcode = { NOERROR: 0, SERVFAIL: 2, NXDOMAIN: 3, REFUSED: 5 } as const;

const HEADER_BYTES = 12;
const ANSWER_COUNT_OFFSET = 6;
const MESSAGE_BYTES = { udp: 512, edns: 4096, tcp: 65_535 } as const;
/** A compressed name that points to the name in the question. */
const QUESTION_NAME = Buffer.from([0xc0, HEADER_BYTES]);
/** That name, type A, class IN, no TTL, and the length of an address. */
const A_RECORD_HEAD = Buffer.of(...QUESTION_NAME, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4);

export type Query = {
  readonly question: Question;
  readonly id: number;
  readonly flags: number;
  /** The size of the largest reply that the client accepts. */
  readonly maxBytes: number;
};

/** A record of a reply. Its name is that of the question. */
export type DnsRecord = { readonly type: 'A' | 'AAAA' | 'PTR'; readonly data: string };

/** Returns undefined for anything but a well-formed query. */
export function decodeQuery(data: Buffer, transport: Transport): Query | undefined {
  let packet: DecodedPacket;
  try {
    packet = decode(data);
  } catch {
    return undefined;
  }
  const { id = 0, flags = 0, type, questions: [question] = [], additionals = [] } = packet;
  if (type !== 'query' || question === undefined) return undefined;
  const offered = additionals.find((record) => record.type === 'OPT')?.udpPayloadSize ?? 0;
  const udpBytes = Math.min(Math.max(offered, MESSAGE_BYTES.udp), MESSAGE_BYTES.edns);
  return { question, id, flags, maxBytes: transport === 'tcp' ? MESSAGE_BYTES.tcp : udpBytes };
}

/** Encodes as many records as fit. If some are left out, the reply says so and the client retries over TCP. */
export function encodeReply(
  query: Query,
  rcode: (typeof Rcode)[keyof typeof Rcode],
  records: readonly DnsRecord[] = [],
): Buffer {
  const isAnswer = rcode === Rcode.NOERROR || rcode === Rcode.NXDOMAIN;
  const flags =
    rcode |
    RECURSION_AVAILABLE |
    (query.flags & RECURSION_DESIRED) |
    (isAnswer ? AUTHORITATIVE_ANSWER : 0);
  const head = (extraFlags: number): Buffer =>
    encode({
      id: query.id,
      type: 'response',
      flags: flags | extraFlags,
      questions: [query.question],
    });
  const complete = head(0);
  let room = query.maxBytes - complete.length;
  const fitting: Buffer[] = [];
  for (const record of records) {
    const bytes = encodeRecord(record);
    room -= bytes.length;
    if (room < 0) break;
    fitting.push(bytes);
  }
  const reply = Buffer.concat([room < 0 ? head(TRUNCATED_RESPONSE) : complete, ...fitting]);
  reply.writeUInt16BE(fitting.length, ANSWER_COUNT_OFFSET);
  return reply;
}

/** dns-packet does not compress names, which would halve the number of addresses in a datagram. */
function encodeRecord(record: DnsRecord): Buffer {
  const address = record.type === 'A' ? ipv4Value(record.data) : undefined;
  if (address !== undefined) {
    const bytes = Buffer.allocUnsafe(A_RECORD_HEAD.length + 4);
    bytes.set(A_RECORD_HEAD);
    bytes.writeUInt32BE(address, A_RECORD_HEAD.length);
    return bytes;
  }
  const answer: Answer = { ...record, name: '.', ttl: 0 };
  const afterRootName = encode({ answers: [answer] }).subarray(HEADER_BYTES + 1);
  return Buffer.concat([QUESTION_NAME, afterRootName]);
}

/** The address that a name under `in-addr.arpa` or `ip6.arpa` refers to. */
export function reverseAddress(name: string): string | undefined {
  const [, labels = '', zone] = /^(.+)\.(in-addr|ip6)\.arpa$/.exec(name.toLowerCase()) ?? [];
  const parts = labels.split('.').toReversed();
  const text = zone === 'ip6' ? parts.join('').replace(/.{4}(?!$)/g, '$&:') : parts.join('.');
  const address = parseAddress(text);
  return address && formatAddress(address);
}
