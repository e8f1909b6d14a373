/**
 * IP addresses and subnets of both families, as values: parsing, formatting and set arithmetic.
 *
 * An address is a family and a whole number, so that everything above counts instead of handling
 * text. Parsing is strict in the way Go's `net` package is, because the peers read the same text:
 * no leading zeros, no zones, no shorthand such as `10.1`.
 */
import assert from 'node:assert/strict';

export type AddressFamily = 4 | 6;

/** One address. `value` is below 2^32 for family 4 and below 2^128 for family 6. */
export type Address = { readonly family: AddressFamily; readonly value: bigint };

/** A block of addresses: `base` is its first address, and the bits after `prefix` are zero. */
export type Subnet = {
  readonly family: AddressFamily;
  readonly base: bigint;
  /** Length of the network part, in bits. */
  readonly prefix: number;
};

/** An address together with the length of its network, as in `10.0.0.2/24`. */
export type Cidr = { readonly address: Address; readonly prefix: number };

/** Number of bits in an address of the family: 32 or 128. */
export function addressBits(family: AddressFamily): number {
  return family === 4 ? 32 : 128;
}

/** Reads `10.0.0.1` or `fd00::1`; undefined when the text is not one address. */
export function parseAddress(text: string): Address | undefined {
  return text.includes(':') ? parseIpv6(text) : parseIpv4(text);
}

/** Writes the address: dotted decimal, or the shortest form of RFC 5952. */
export function formatAddress(address: Address): string {
  return address.family === 4 ? formatIpv4(Number(address.value)) : formatIpv6(address.value);
}

/** Reads `10.0.0.2/24`, keeping the address as written; undefined when it is not CIDR notation. */
export function parseCidr(text: string): Cidr | undefined {
  const slash = text.indexOf('/');
  if (slash < 0) return undefined;
  const address = parseAddress(text.slice(0, slash));
  const prefix = parseDecimal(text, 128, slash + 1, text.length);
  if (address === undefined || prefix === undefined) return undefined;
  return prefix > addressBits(address.family) ? undefined : { address, prefix };
}

/** Reads the block that CIDR text names: `10.0.0.2/24` gives 10.0.0.0/24. */
export function parseSubnet(text: string): Subnet | undefined {
  const cidr = parseCidr(text);
  return cidr === undefined ? undefined : subnetOf(cidr);
}

/** Writes a block: `10.0.0.0/24`. */
export function formatSubnet(subnet: Subnet): string {
  return `${formatAddress({ family: subnet.family, value: subnet.base })}/${subnet.prefix}`;
}

/** The block that an address with a prefix length lies in. */
function subnetOf(cidr: Cidr): Subnet {
  const { family, value } = cidr.address;
  const hostBits = BigInt(addressBits(family) - cidr.prefix);
  return { family, base: (value >> hostBits) << hostBits, prefix: cidr.prefix };
}

/** Number of addresses in the block. */
export function subnetSize(subnet: Subnet): bigint {
  return 1n << BigInt(addressBits(subnet.family) - subnet.prefix);
}

/** The last address of the block; for family 4 that is its broadcast address. */
export function lastAddress(subnet: Subnet): bigint {
  return subnet.base + subnetSize(subnet) - 1n;
}

/** Whether the address lies in the block. */
export function contains(subnet: Subnet, address: Address): boolean {
  if (subnet.family !== address.family) return false;
  return address.value >= subnet.base && address.value <= lastAddress(subnet);
}

/** Whether every address of `inner` lies in `outer`. */
export function containsSubnet(outer: Subnet, inner: Subnet): boolean {
  return inner.prefix >= outer.prefix && contains(outer, firstAddress(inner));
}

/** Whether the two blocks share an address. */
export function overlaps(a: Subnet, b: Subnet): boolean {
  return a.prefix <= b.prefix ? containsSubnet(a, b) : containsSubnet(b, a);
}

function firstAddress(subnet: Subnet): Address {
  return { family: subnet.family, value: subnet.base };
}

/** A plain decimal number without sign or leading zero, at most `limit`. */
function parseDecimal(text: string, limit: number, start: number, end: number): number | undefined {
  if (end <= start || end - start > 3) return undefined;
  if (end - start > 1 && text[start] === '0') return undefined;
  let value = 0;
  for (let i = start; i < end; i++) {
    const digit = text.charCodeAt(i) - 48;
    if (digit < 0 || digit > 9) return undefined;
    value = value * 10 + digit;
  }
  return value > limit ? undefined : value;
}

/** Reads dotted decimal as a number. It allocates nothing, because each proxied connection needs it many times. */
export function ipv4Value(text: string): number | undefined {
  let value = 0;
  for (let part = 0, start = 0; part < 4; part++) {
    const end = part === 3 ? text.length : text.indexOf('.', start);
    const byte = parseDecimal(text, 255, start, end);
    if (byte === undefined) return undefined;
    value = value * 256 + byte;
    start = end + 1;
  }
  return value;
}

function parseIpv4(text: string): Address | undefined {
  const value = ipv4Value(text);
  return value === undefined ? undefined : { family: 4, value: BigInt(value) };
}

export function formatIpv4(value: number): string {
  return `${value >>> 24}.${(value >>> 16) & 255}.${(value >>> 8) & 255}.${value & 255}`;
}

/** The form of RFC 5952, without a dotted part. URLs have the same strict syntax as Go. */
const shortIpv6 = (text: string): string | undefined =>
  /^[\da-f:.]+$/i.test(text) ? URL.parse(`http://[${text}]`)?.hostname.slice(1, -1) : undefined;

const digitsOf = (groups: string): string =>
  groups.replaceAll(/(\w+):?/g, (_, group: string) => group.padStart(4, '0'));

function parseIpv6(text: string): Address | undefined {
  const [head, tail = ''] = shortIpv6(text)?.split('::').map(digitsOf) ?? [];
  if (head === undefined) return undefined;
  return { family: 6, value: BigInt(`0x${head}${tail.padStart(32 - head.length, '0')}`) };
}

function formatIpv6(value: bigint): string {
  const digits = value.toString(16).padStart(32, '0');
  const text = shortIpv6(digits.replaceAll(/.{4}(?!$)/g, '$&:'));
  return text ?? assert.fail('an IPv6 address has 128 bits');
}
