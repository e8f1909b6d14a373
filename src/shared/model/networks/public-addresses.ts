/** The addresses at which a node's clients reach it. */
import type { Node } from '../../wire/gen/objects.ts';
import { formatAddress, parseAddress } from '../addresses.ts';
import { advertisedAddress } from '../nodes/engines.ts';
import { isPublicIpv4 } from './network-encryption.ts';
import { isWildcard } from './port-options.ts';
import { LABELS } from '../labels/table.ts';
import { FACTS, factsOf } from '../nodes/facts.ts';

/** The node label that replaces what the node reports: addresses separated by commas, or `none`. */
export const PUBLIC_ADDRESS_LABEL = LABELS.publicAddr.key;
/** A copy of that label's value, if set-up has detected it. A client that sets another address need not know this label. */
export const DETECTED_ADDRESS_LABEL = LABELS.detectedAddr.key;

export type PublicAddresses = Readonly<Record<'ipv4' | 'ipv6', readonly string[]>>;

export const detectedLabels = (addresses: readonly string[]): Record<string, string> => ({
  [PUBLIC_ADDRESS_LABEL]: addresses.join(','),
  [DETECTED_ADDRESS_LABEL]: addresses.join(','),
});

export const hasDetectedAddress = (labels: Readonly<Record<string, string>>): boolean =>
  PUBLIC_ADDRESS_LABEL in labels && labels[PUBLIC_ADDRESS_LABEL] === labels[DETECTED_ADDRESS_LABEL];

/** Global unicast addresses are in 2000::/3. */
export function isPublicIpv6(text: string): boolean {
  const address = parseAddress(text);
  return address?.family === 6 && address.value >> 125n === 1n;
}

/** In canonical form, without duplicates and without text that is no address. */
function byFamily(texts: readonly (string | undefined)[]): PublicAddresses {
  const all = texts.flatMap((text = '') => parseAddress(text.trim()) ?? []);
  const of = (wanted: number): string[] => [
    ...new Set(all.filter(({ family }) => family === wanted).map(formatAddress)),
  ];
  return { ipv4: of(4), ipv6: of(6) };
}

/** The label's addresses, which may be private. Without a label, at most one public address of each family. */
export function publicAddresses(node: Node): PublicAddresses {
  const label = node.spec.annotations.labels[PUBLIC_ADDRESS_LABEL];
  if (label !== undefined) return byFamily(label.split(','));
  const reported = factsOf(node, FACTS.publicAddress);
  // The advertised address of a host behind 1:1 NAT is on none of its interfaces.
  const ipv4 = [...reported, advertisedAddress(node), ...factsOf(node, FACTS.hostAddress)];
  return byFamily([ipv4.find(isPublicIpv4), reported.find(isPublicIpv6)]);
}

/** Whether a port on this address is offered to IPv4 clients everywhere. */
export const isPublicListener = (address: string): boolean =>
  isWildcard(address) || isPublicIpv4(address);
