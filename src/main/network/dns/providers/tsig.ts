/** Signs DNS requests and verifies their responses with a shared key (RFC 8945). */
import { createHmac, timingSafeEqual } from 'node:crypto';
import { decode, encode } from 'dns-packet';

export const HEADER_BYTES = 12;
const ADDITIONAL_COUNT_AT = 10;
const CLASS_ANY = 255;
/** How far the two clocks may differ. */
const FUDGE_SECONDS = 300;

const ERRORS: Readonly<Record<number, string>> = {
  16: "the server rejects the key's secret (BADSIG)",
  17: "the server does not know the key's name and algorithm, or does not allow it this update (BADKEY)",
  18: "the server's clock differs from the leader's by more than 5 minutes (BADTIME)",
};

export type TsigKey = {
  readonly name: string;
  readonly algorithm: string;
  readonly secret: Buffer;
};

export const uint16 = (value: number): Buffer => Buffer.of(value >> 8, value & 255);
export const withLength = (bytes: Buffer): Buffer => Buffer.concat([uint16(bytes.length), bytes]);

export const nameBytes = (name: string): Buffer =>
  encode({ questions: [{ name, type: 'A' }] }).subarray(HEADER_BYTES, -4);

function withAdditionals(message: Buffer, more: number): Buffer {
  const copy = Buffer.from(message);
  copy.writeUInt16BE(copy.readUInt16BE(ADDITIONAL_COUNT_AT) + more, ADDITIONAL_COUNT_AT);
  return copy;
}

/** @param fields the record's time and fudge, then its error and other data */
function macOf(
  { name, algorithm, secret }: TsigKey,
  signed: readonly Buffer[],
  fields: readonly Buffer[],
): Buffer {
  const key = [nameBytes(name), uint16(CLASS_ANY), Buffer.alloc(4), nameBytes(algorithm)];
  return createHmac(algorithm.replace('hmac-', ''), secret)
    .update(Buffer.concat([...signed, ...key, ...fields]))
    .digest();
}

export function sign(message: Buffer, key: TsigKey, nowMs: number): { bytes: Buffer; mac: Buffer } {
  const time = Buffer.concat([Buffer.alloc(6), uint16(FUDGE_SECONDS)]);
  time.writeUIntBE(Math.floor(nowMs / 1000), 0, 6);
  const noError = Buffer.alloc(4);
  const mac = macOf(key, [message], [time, noError]);
  const id = message.subarray(0, 2);
  const data = Buffer.concat([nameBytes(key.algorithm), time, withLength(mac), id, noError]);
  const record = encode({ additionals: [{ name: key.name, type: 'TSIG', class: 'ANY', data }] });
  return {
    bytes: Buffer.concat([withAdditionals(message, 1), record.subarray(HEADER_BYTES)]),
    mac,
  };
}

/**
 * Whether the key's owner sent this response to the request with that MAC.
 * @throws if the response is malformed, or says why the server rejects the key
 */
export function isAuthentic(response: Buffer, key: TsigKey, requestMac: Buffer): boolean {
  const record = decode(response).additionals?.at(-1);
  if (record?.type !== 'TSIG') return false;
  const data = record.data.subarray(nameBytes(key.algorithm).length);
  const macEnd = 10 + data.readUInt16BE(8);
  const [time, mac, rest] = [
    data.subarray(0, 8),
    data.subarray(10, macEnd),
    data.subarray(macEnd + 2),
  ];
  const error = rest.readUInt16BE(0);
  if (error !== 0) throw new Error(ERRORS[error] ?? `the server reports TSIG error ${error}`);
  const unsigned = withAdditionals(response, -1);
  // The signature covers everything before its own record, and decoding finds where that is.
  decode(unsigned);
  const expected = macOf(
    key,
    [withLength(requestMac), unsigned.subarray(0, decode.bytes)],
    [time, rest],
  );
  return mac.length === expected.length && timingSafeEqual(mac, expected);
}
