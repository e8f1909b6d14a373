/**
 * Lets a container see the client's address on a connection from this node's proxy (MSH41 to MSH43). Each connection
 * gets a conntrack entry with source NAT, so the container's replies return through its gateway as they do for
 * Docker's own published ports. The host needs no rule, route or packet mark.
 */
import { hash } from 'node:crypto';
import type { IncomingHttpHeaders } from 'node:http';
import { isIPv4 } from 'node:net';
import { whyOf } from '../../kit/why.ts';
import type { ReturnPath } from '../../lanes/mesh.ts';
import {
  contains,
  formatAddress,
  parseAddress,
  parseSubnet,
  type Subnet,
} from '../../model/addresses.ts';
import {
  deleteEntry,
  type Endpoint,
  translated,
  translateSource,
  type Tuple,
} from '../conntrack.ts';
import { deferredConnect } from '../deferred-connect.ts';
import { DISCARD_PORT } from '../tcp-probe.ts';
import { CLIENT_HEADER } from './peer-limits.ts';

/** How long a failed probe counts. */
const REPROBE_MS = 15_000;
/** Far below the 30 seconds after which the kernel forgets a UDP flow. */
const RECHECK_MS = 1000;
/** A flushed table is back after three seconds (NFT2). */
const REPAIR_MS = 8000;
/** A container sends no reply for these to its gateway. */
const UNROUTED = ['0.0.0.0/8', '127.0.0.0/8', '224.0.0.0/4', '255.255.255.255/32'];
const PROBE_TARGET = { address: '127.0.0.1', port: DISCARD_PORT };
const NO_FAST_OPEN = 'TCP Fast Open is off; set the sysctl net.ipv4.tcp_fastopen to 1';

/** Containers have only IPv4. A public IPv6 client must not look private, so its /64 gets an address in 240.0.0.0/5. */
function standInFor(text: string): string | undefined {
  const address = parseAddress(text);
  if (address?.family !== 6 || address.value >> 125n !== 1n) return undefined;
  const bits = hash('sha256', String(address.value >> 64n), 'buffer').readUInt32BE() >>> 5;
  return formatAddress({ family: 4, value: BigInt(0xf0_00_00_00 + bits) });
}

/** Undefined for a client with an IPv6 address that is not public. */
export function clientOf(address = '', port = 0): Endpoint | undefined {
  const bare = address.replace(/^::ffff:/, '');
  const isPort = Number.isInteger(port) && port > 0 && port < 65_536;
  const shown = isIPv4(bare) ? bare : standInFor(bare);
  return isPort && shown !== undefined ? { address: shown, port } : undefined;
}

export const clientHeader = (client: Endpoint | undefined): Record<string, string> =>
  client === undefined ? {} : { [CLIENT_HEADER]: `${client.address}:${client.port}` };

export function clientIn(headers: IncomingHttpHeaders): Endpoint | undefined {
  const [address, port] = headers[CLIENT_HEADER]?.toString().split(':') ?? [];
  return clientOf(address, Number(port));
}

const directSubnets = new WeakMap<ReturnPath, readonly Subnet[]>();

/** Whether the container would send its replies for this client to its gateway. */
export function repliesReturn(client: Endpoint, path: ReturnPath): boolean {
  const address = parseAddress(client.address);
  const direct = directSubnets.getOrInsertComputed(path, ({ subnets }) =>
    [...UNROUTED, ...subnets].flatMap((text) => parseSubnet(text) ?? []),
  );
  return address !== undefined && !direct.some((subnet) => contains(subnet, address));
}

let nat = { problem: '', probeAtMs: 0 };

/** Success is final: a full table, which clients can cause, must not make them look private. */
export function natProblem(): string {
  if (performance.now() < nat.probeAtMs) return nat.problem;
  try {
    // Other threads and nodes of this host probe too.
    const from = { ...PROBE_TARGET, port: 1 + Math.floor(Math.random() * 65_535) };
    const tuple = { protocol: 'udp', from, to: PROBE_TARGET } as const;
    translateSource(tuple, { ...from, address: '127.0.0.2' });
    deleteEntry(tuple);
    nat = { problem: '', probeAtMs: Infinity };
  } catch (error) {
    const problem = `cannot add conntrack entries, which needs root: ${whyOf(error)}`;
    nat = { problem, probeAtMs: performance.now() + REPROBE_MS };
  }
  return nat.problem;
}

/** Why this process cannot keep clients' addresses; empty if it can. It sends no packet. */
export function clientAddressProblem(): string {
  if (natProblem() !== '') return natProblem();
  try {
    const connection = deferredConnect(PROBE_TARGET);
    connection?.abandon();
    return connection === undefined ? NO_FAST_OPEN : '';
  } catch (error) {
    return whyOf(error);
  }
}

/** A client whose address a container is to see. */
export type Visit = {
  readonly client: Endpoint;
  readonly gateway: string;
  readonly onError: (error: unknown) => void;
};

/** Since when the kernel has ignored the entries. */
let ignoredSinceMs: number | undefined;

/** Whether an established connection may be used. */
function isTranslated(tuple: Tuple, client: Endpoint): boolean {
  const entry = translated(tuple);
  // A task that has the client's port in TIME_WAIT rejects the first SYN, and the second gets an entry without NAT.
  if (entry?.from !== client.address) return false;
  // After a firewall reload the kernel applies no NAT until Skein has repaired its tables. A host may never have any.
  ignoredSinceMs = entry.hasReply ? undefined : (ignoredSinceMs ?? performance.now());
  return ignoredSinceMs === undefined || performance.now() - ignoredSinceMs > REPAIR_MS;
}

export type Handshake = {
  readonly fd: number;
  /** Call it when the handshake is complete. If it returns false, the task has seen another address. */
  readonly isTranslated: () => boolean;
  /** The entry of an unused connection would otherwise apply to the next one with its local port. */
  readonly undo: () => void;
};

/** Starts a TCP handshake in the client's name. Undefined if this host cannot keep the address. */
export function connectAs({ client, gateway }: Visit, to: Endpoint): Handshake | undefined {
  const connection = deferredConnect(to);
  if (connection?.from.address !== gateway) {
    connection?.abandon();
    return undefined;
  }
  const tuple = { protocol: 'tcp', from: connection.from, to } as const;
  try {
    translateSource(tuple, client);
  } catch (error) {
    connection.abandon();
    throw error;
  }
  return {
    fd: connection.start(),
    isTranslated: () => isTranslated(tuple, client),
    undo: () => deleteEntry(tuple),
  };
}

/** The entry of a UDP socket. The kernel drops it when it is idle, which may be before the proxy drops the client. */
export class UdpTranslation {
  readonly #tuple: Tuple;
  readonly #visit: Visit;
  #checkAtMs = 0;

  constructor(from: Endpoint, to: Endpoint, visit: Visit) {
    this.#tuple = { protocol: 'udp', from, to };
    this.#visit = visit;
  }

  /** Returns whether the kernel has the entry. Call it before each datagram. */
  renew(): boolean {
    if (performance.now() < this.#checkAtMs) return true;
    const { client, onError } = this.#visit;
    try {
      if (translated(this.#tuple)?.from !== client.address) translateSource(this.#tuple, client);
    } catch (error) {
      onError(error);
      return false;
    }
    this.#checkAtMs = performance.now() + RECHECK_MS;
    return true;
  }

  close(): void {
    try {
      deleteEntry(this.#tuple);
    } catch (error) {
      this.#visit.onError(error);
    }
  }
}
