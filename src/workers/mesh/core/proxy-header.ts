/** The PROXY protocol, version 2: tells a task whose connection it has got (SPEC.md, rule MSH8). Pure. */
import { parseAddress } from '../../../shared/model/addresses.ts';

const SIGNATURE = Buffer.from('0d0a0d0a000d0a515549540a', 'hex');
/** Version 2, and that the connection is passed on for somebody. */
const PROXY_COMMAND = 0x21;
const TCP_OVER = { ipv4: 0x11, ipv6: 0x21 } as const;

export type End = { readonly address: string; readonly port: number };

const isIPv4 = (address: string): boolean => !address.includes(':');

const mapped = (address: string): string => address.replace(/^::ffff:(?=\d+\.)/i, '');

const bytesOf4 = (address: string): number[] => address.split('.').map(Number);

function bytesOf6(address: string): number[] {
  const value = parseAddress(address.split('%')[0] ?? '')?.value ?? 0n;
  return [...Buffer.from(value.toString(16).padStart(32, '0'), 'hex')];
}

/** What stands before the client's first byte. */
export function proxyHeader(client: End, server: End): Buffer {
  const [from, to] = [mapped(client.address), mapped(server.address)];
  const isV4 = isIPv4(from) && isIPv4(to);
  const addresses = isV4
    ? [...bytesOf4(from), ...bytesOf4(to)]
    : [from, to].flatMap((address) => bytesOf6(isIPv4(address) ? `::ffff:${address}` : address));
  const rest = Buffer.alloc(4 + addresses.length + 4);
  rest[0] = PROXY_COMMAND;
  rest[1] = isV4 ? TCP_OVER.ipv4 : TCP_OVER.ipv6;
  rest.writeUInt16BE(addresses.length + 4, 2);
  rest.set(addresses, 4);
  rest.writeUInt16BE(client.port, 4 + addresses.length);
  rest.writeUInt16BE(server.port, 6 + addresses.length);
  return Buffer.concat([SIGNATURE, rest]);
}
