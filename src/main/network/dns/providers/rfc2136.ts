/** Dynamic updates (RFC 2136) and queries at a zone's primary server, over TCP and signed. */
import { randomInt } from 'node:crypto';
import { connect, isIPv6 } from 'node:net';
import { type Answer, decode, type DecodedPacket, encode } from 'dns-packet';
import { whyOf } from '../../../../shared/kit/why.ts';
import type { StoredDnsProvider } from '../../../../shared/wire/gen/dns.ts';
import {
  type DnsRecord,
  type Provider,
  RECORD_TYPES,
  type RecordChange,
  recordOf,
  REQUEST_TIMEOUT_MS,
  trialName,
  tryRecord,
} from './provider.ts';
import { HEADER_BYTES, isAuthentic, nameBytes, sign, uint16, withLength } from './tsig.ts';

const OPCODE_UPDATE = 5 << 11;
const CLASS = { in: 1, none: 254 };
/** As a type and as a class. */
const ANY = 255;
const NXDOMAIN = 3;
const REFUSALS: Readonly<Record<number, string>> = {
  2: 'the server has failed (SERVFAIL); see its log',
  4: 'the server does not implement updates (NOTIMP)',
  5: 'the server refuses the request (REFUSED); check the zone, and what the key may update',
  9: 'the server does not have this zone, or the key may not update it (NOTAUTH)',
};

const TRIAL_NAMES_MAX = 20;

class Unreachable extends Error {}

/** `HOST[:PORT]`; undefined if the text is not that. */
export function serverOf(text: string): { host: string; port: number } | undefined {
  if (isIPv6(text)) return { host: text, port: 53 };
  const [, name, ipv6 = '', digits = '53'] =
    /^(?:([\w.-]{1,253})|\[(.+)\])(?::(\d{1,5}))?$/.exec(text) ?? [];
  const port = Number(digits);
  return (name !== undefined || isIPv6(ipv6)) && port > 0 && port < 65_536
    ? { host: name ?? ipv6, port }
    : undefined;
}

async function exchange(server: string, request: Buffer, stop: AbortSignal): Promise<Buffer> {
  const address = serverOf(server);
  if (address === undefined) throw new Error(`invalid server ${server}`);
  const timeout = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  const socket = connect({ ...address, signal: AbortSignal.any([stop, timeout]) });
  try {
    socket.write(withLength(request));
    let received = Buffer.alloc(0);
    for await (const chunk of socket as AsyncIterable<Buffer>) {
      received = Buffer.concat([received, chunk]);
      const end = received.length < 2 ? Infinity : 2 + received.readUInt16BE(0);
      if (received.length >= end) return received.subarray(2, end);
    }
    throw new Error('it closed the connection');
  } catch (cause) {
    const why = timeout.aborted
      ? `no response within ${REQUEST_TIMEOUT_MS / 1000} s`
      : whyOf(cause);
    throw new Unreachable(`cannot reach ${server} over TCP: ${why}`, { cause });
  } finally {
    socket.destroy();
  }
}

/** dns-packet cannot encode the class NONE, which deletes a record. */
function recordBytes(record: Answer, recordClass: number): Buffer {
  const bytes = encode({ answers: [record] }).subarray(HEADER_BYTES);
  bytes.writeUInt16BE(recordClass, nameBytes(record.name).length + 2);
  return bytes;
}

function recordIn(answer: Answer): DnsRecord | undefined {
  if (answer.type === 'TXT') return recordOf('TXT', [answer.data].flat().join(''), answer.ttl);
  return answer.type === 'A' || answer.type === 'AAAA' || answer.type === 'CNAME'
    ? recordOf(answer.type, answer.data, answer.ttl)
    : undefined;
}

const codeOf = ({ flags = 0 }: DecodedPacket): number => flags & 15;

export class Rfc2136 implements Provider {
  readonly #stored: StoredDnsProvider;
  readonly #signal: AbortSignal;

  constructor(stored: StoredDnsProvider, signal: AbortSignal) {
    this.#stored = stored;
    this.#signal = signal;
  }

  /** A key that is limited to the names in use may write only their challenges. */
  async check(hosts: readonly string[]): Promise<undefined> {
    const { zone } = this.#stored.provider;
    await this.read(zone);
    const challenges = [zone, ...hosts].map((host) => `_acme-challenge.${host.replace('*.', '')}`);
    let refusal: unknown;
    for (const name of [...new Set([trialName(zone), ...challenges])].slice(0, TRIAL_NAMES_MAX)) {
      try {
        // Another cluster may be trying the same name.
        await tryRecord(this, name, `skein-${randomInt(2 ** 32)}`);
        return;
      } catch (error) {
        if (error instanceof Unreachable) throw error;
        refusal ??= error;
      }
    }
    throw new Error(
      `cannot create a TXT record at ${trialName(zone)}: ${whyOf(refusal)}; allow the key that record`,
    );
  }

  async read(name: string): Promise<DnsRecord[]> {
    const records: DnsRecord[] = [];
    for (const type of RECORD_TYPES) {
      const { flag_aa: isAuthoritative, answers = [] } = await this.#send(
        encode({ questions: [{ name, type }] }),
      );
      if (!isAuthoritative) throw new Error(`the server is not authoritative for ${name}`);
      const own = answers.filter((each) => each.type === type && each.name.toLowerCase() === name);
      records.push(...own.flatMap((each) => recordIn(each) ?? []));
    }
    // Queries also return a wildcard's records. The prerequisite "name is in use" does not match wildcards.
    const isInUse = Buffer.concat([nameBytes(name), uint16(ANY), uint16(ANY), Buffer.alloc(6)]);
    return codeOf(await this.#update([isInUse], [])) === NXDOMAIN ? [] : records;
  }

  async change({ name, type, put, remove }: RecordChange): Promise<void> {
    const ttl = this.#stored.provider.ttlSeconds;
    // An update is atomic. A record that is deleted and added again gets the new TTL.
    await this.#update(
      [],
      [
        ...[...remove, ...put].map((data) => recordBytes({ name, type, data }, CLASS.none)),
        ...put.map((data) => recordBytes({ name, type, data, ttl }, CLASS.in)),
      ],
    );
  }

  #update(prerequisites: readonly Buffer[], updates: readonly Buffer[]): Promise<DecodedPacket> {
    const name = this.#stored.provider.zone;
    const head = encode({ flags: OPCODE_UPDATE, questions: [{ name, type: 'SOA' }] });
    head.writeUInt16BE(prerequisites.length, 6);
    head.writeUInt16BE(updates.length, 8);
    return this.#send(Buffer.concat([head, ...prerequisites, ...updates]));
  }

  async #send(message: Buffer): Promise<DecodedPacket> {
    const { server, keyName: name, keyAlgorithm: algorithm } = this.#stored.provider;
    const key = { name, algorithm, secret: Buffer.from(this.#stored.credential, 'base64') };
    message.writeUInt16BE(randomInt(65_536), 0);
    const { bytes, mac } = sign(message, key, Date.now());
    const response = await exchange(server, bytes, this.#signal);
    const isSigned = isAuthentic(response, key, mac);
    const packet = decode(response);
    const code = codeOf(packet);
    if (code !== 0 && code !== NXDOMAIN)
      throw new Error(REFUSALS[code] ?? `the server responds with error ${code}`);
    if (!isSigned) throw new Error("the server's response is not signed with the key");
    return packet;
  }
}
