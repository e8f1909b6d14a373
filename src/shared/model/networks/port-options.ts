/**
 * Options of a published port that SwarmKit's port configuration lacks. They are stored in one service label per
 * port, which Docker's tools preserve: `com.skein.port.8080/tcp: "address=127.0.0.1 proxy-protocol balance=local"`.
 */
import {
  type PortConfig,
  type PortConfigProtocol,
  PortConfigPublishMode,
} from '../../wire/gen/types.ts';
import { keepsClientAddress } from './client-address.ts';
import { parseTimerMs } from '../quantities.ts';
import type { Service } from '../../wire/gen/objects.ts';
import type { RoutePort } from '../../wire/gen/routes.ts';
import { LABELS } from '../labels/table.ts';

export type PortOptions = {
  /** The address on which each node publishes the port; empty for all of its publish addresses. */
  readonly address: string;
  /** More addresses. They come before `address` in the label. */
  readonly otherAddresses: readonly string[];
  /** Send the client's address to tasks in a PROXY protocol version 2 header. */
  readonly proxyProtocol: boolean;
  /** Prefer the tasks of the node that accepted the connection. */
  readonly localFirst: boolean;
  /** How long a connection waits for a task; 0 for the default. */
  readonly holdSeconds: number;
  /** Tasks see the client's address. It is set for the whole service, and is not in the port's label. */
  readonly keepsAddress: boolean;
};

export const NO_PORT_OPTIONS: PortOptions = {
  address: '',
  otherAddresses: [],
  proxyProtocol: false,
  localFirst: false,
  holdSeconds: 0,
  keepsAddress: false,
};

/** A service label: how long a task gets no new connections or requests before its stop signal. */
export const DRAIN_LABEL = LABELS.drain.key;

type Port = { readonly publishedPort: number; readonly protocol: PortConfigProtocol };

/** Only the characters are checked here; the listener reports an invalid address. */
const ADDRESS = /^[0-9a-f:.]+$/i;

export const ALL_IPV4 = '0.0.0.0';

const LOOPBACK = '127.0.0.1';

const PROTOCOL_WORDS = ['tcp', 'udp', 'sctp'] as const;

export const protocolWord = (protocol: number): string => PROTOCOL_WORDS[protocol] ?? 'tcp';

/** The label that holds a port's options. */
export const portLabel = ({ publishedPort, protocol }: Port): string =>
  `${LABELS.port.key}${publishedPort}/${protocolWord(protocol)}`;

/**
 * The options that a service's labels give to a port. A mistake in a label never widens the port: an unknown
 * word is ignored, and a malformed address restricts the port to loopback.
 */
export function portOptionsOf(labels: Readonly<Record<string, string>>, port: Port): PortOptions {
  const options = parsePortOptions(labels[portLabel(port)] ?? '');
  // A program accepts a PROXY protocol header only from the proxy's address.
  return { ...options, keepsAddress: !options.proxyProtocol && keepsClientAddress({ labels }) };
}

export function parsePortOptions(label: string): PortOptions {
  const options = { ...NO_PORT_OPTIONS };
  const addresses: string[] = [];
  for (const word of label.split(/[\s,]+/)) {
    const address = /^address=(.*)$/.exec(word)?.[1];
    const holdMs = word.startsWith('hold=') ? parseTimerMs(word.slice(5)) : undefined;
    if (address !== undefined) addresses.push(ADDRESS.test(address) ? address : LOOPBACK);
    else if (holdMs !== undefined) options.holdSeconds = Math.ceil(holdMs / 1000);
    else if (word === 'proxy-protocol') options.proxyProtocol = true;
    else if (word === 'balance=local') options.localFirst = true;
  }
  return withAddresses(options, addresses);
}

/** Empty for a port that is published on all addresses. */
export const addressesOf = ({
  address,
  otherAddresses,
}: Pick<PortOptions, 'address' | 'otherAddresses'>): readonly string[] =>
  address === '' ? [] : [...otherAddresses, address];

/** The addresses of each node on which a port is published; one empty string for all. */
export function portAddresses(
  { spec }: Pick<Service, 'spec'>,
  port: PortConfig,
): readonly string[] {
  const addresses = addressesOf(portOptionsOf(spec.annotations.labels, port));
  return addresses.length === 0 ? [''] : addresses;
}

/** Where a node with these publish addresses listens for a port. `0.0.0.0` means their IPv4 part, and never more. */
export function listenAddresses(
  options: Pick<PortOptions, 'address' | 'otherAddresses'>,
  publish: readonly string[],
): readonly string[] {
  if (options.address === '') return publish;
  if (options.address !== ALL_IPV4) return addressesOf(options);
  return publish.includes('::') ? [ALL_IPV4] : publish.filter((each) => !each.includes(':'));
}

/** A wildcard cannot be combined with other addresses: it applies only if it comes last, and then alone. */
export function withAddresses(options: PortOptions, addresses: readonly string[]): PortOptions {
  const address = addresses.at(-1) ?? '';
  const others = addresses.filter((other) => other !== address && !isWildcard(other));
  return { ...options, address, otherAddresses: isWildcard(address) ? [] : [...new Set(others)] };
}

export const isWildcard = (address: string): boolean => ['', ALL_IPV4, '::'].includes(address);

/** The options as a label holds them. */
export function portOptionsText(options: PortOptions): string {
  const { proxyProtocol, localFirst, holdSeconds } = options;
  const words = [
    ...addressesOf(options).map((address) => `address=${address}`),
    ...(proxyProtocol ? ['proxy-protocol'] : []),
    ...(localFirst ? ['balance=local'] : []),
    ...(holdSeconds === 0 ? [] : [`hold=${holdSeconds}s`]),
  ];
  return words.join(' ');
}

/** The service's ingress ports. */
export function routePorts({ spec, endpoint }: Service): readonly RoutePort[] {
  return (endpoint?.ports ?? [])
    .filter((port) => port.publishMode === PortConfigPublishMode.INGRESS && port.publishedPort > 0)
    .map((port) => ({
      published: port.publishedPort,
      target: port.targetPort,
      protocol: port.protocol,
      ...portOptionsOf(spec.annotations.labels, port),
    }));
}

/** Whether a service's labels limit a port to an address. Docker Engine nodes would publish it on all addresses. */
export const hasPortAddress = (labels: Readonly<Record<string, string>>): boolean =>
  Object.entries(labels).some(
    ([key, text]) => key.startsWith(LABELS.port.key) && !isWildcard(parsePortOptions(text).address),
  );
