/** Publishing port 53 on a host with a stub resolver, such as systemd-resolved's, beside which no wildcard can be bound (MSH60). */
import { existsSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { NETWORK_BRIDGE } from '../model/networks/tunnels.ts';
import { bridgeAddresses } from './bridge-addresses.ts';

export const DNS_PORT = 53;

export const UDP_SOCKETS = '/proc/net/udp';
/** Port 53 of a loopback address other than 127.0.0.1. The kernel prints the address in reverse. */
const STUB_SOCKET = /^ *\d+: (?!0100007F)[\dA-F]{6}7F:0035 /m;

export const isStubResolverPort = (port: number): boolean =>
  port === DNS_PORT &&
  existsSync(UDP_SOCKETS) &&
  STUB_SOCKET.test(readFileSync(UDP_SOCKETS, 'utf8'));

/** The addresses to bind in place of a wildcard: all but link-local ones and those of Docker's networks. */
export function separateAddresses(): readonly string[] {
  const addresses = Object.entries(networkInterfaces())
    .filter(([name]) => !NETWORK_BRIDGE.test(name))
    .flatMap(([, entries = []]) => entries.map(({ address }) => address));
  // Containers reach their host at the address of docker0, also while no container is on that bridge.
  for (const { device, address } of bridgeAddresses() ?? [])
    if (!NETWORK_BRIDGE.test(device)) addresses.push(address);
  return [...new Set(addresses)].filter((address) => !address.startsWith('fe80:'));
}
