/**
 * Compose's `ipv4_address`, as a service's virtual IP (MNG73). The network reserves the address when it is created,
 * so no task or node has it.
 */
import type { NetworkSpec, ServiceSpec } from '../../wire/gen/specs.ts';
import { LABELS } from '../labels/table.ts';

/** A service label: the addresses that it asks for, separated by commas. */
export const FIXED_ADDRESSES_LABEL = LABELS.virtualIps.key;

/** An address's name among the reserved ones of a subnet. Those with other names belong to someone else. */
export const reservationOf = (address: string): string => `skein-service-${address}`;

export const fixedAddressesOf = ({ annotations }: ServiceSpec): readonly string[] =>
  annotations.labels[FIXED_ADDRESSES_LABEL]?.split(',') ?? [];

/** The address in CIDR form, if the network reserves it for a service. */
export function reservedIn({ ipam }: NetworkSpec, address: string): string | undefined {
  const config = ipam?.configs.find(({ reserved }) => reserved[reservationOf(address)] === address);
  return config && `${address}/${config.subnet.split('/')[1]}`;
}
