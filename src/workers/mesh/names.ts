/**
 * The worker's DNS server. It answers at port 53 of the gateway of each cluster network's bridge, where
 * Docker Engine sends the queries that it cannot answer itself (SPEC.md, NAM rules).
 */
import { createSocket } from 'node:dgram';
import { createServer, type Socket } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Gate } from '../../shared/model/networks/named-tasks.ts';
import { contains, parseAddress, parseSubnet } from '../../shared/model/addresses.ts';
import { SEARCH_DOMAIN } from '../../shared/model/networks/named-places.ts';
import type { DnsClient, NameTable } from './core/name-table.ts';
import { framed, Unframer } from '../../shared/host/peers/datagrams.ts';
import { DnsForwarder, type Transport } from './dns-forwarder.ts';
import {
  decodeQuery,
  type DnsRecord,
  encodeReply,
  type Query,
  Rcode,
  reverseAddress,
} from './dns-messages.ts';
import { DnsGateways, type DnsGatewaysOptions, type Served } from './dns-gateways.ts';
import { Listeners } from '../../shared/host/listeners/listeners.ts';
import { budgetBytes } from '../../shared/host/memory-budget.ts';
import { CONNECTION_BYTES, MeteredConnections } from '../../shared/host/metered-connections.ts';
import { Shares } from '../../shared/host/peers/core/shares.ts';

/** How long a query waits for a healthy task. Docker Engine tries its next server after four seconds. */
const HOLD_MS = 3500;
/** Queries that may wait at one time. */
const MAX_HELD = 10_000;
/** A longer query does not wait. One for an address has at most 300 bytes, and some padding. */
const MAX_HELD_BYTES = 1024;
/** TCP connections of all networks. */
const MAX_CLIENTS = 1024;
const SEARCH_SUFFIX = `.${SEARCH_DOMAIN}`;

type Origin = { readonly gate: Gate; readonly from: string; readonly transport: Transport };

export class NameServer {
  readonly #listeners: Listeners;
  readonly #table: NameTable;
  readonly #forwarder: DnsForwarder;
  readonly #gateways: DnsGateways;
  #waiting = new Set<() => void>();
  readonly #held = new Shares(MAX_HELD);
  readonly #clients = new MeteredConnections({
    bytes: budgetBytes('mesh'),
    connections: MAX_CLIENTS,
  });
  #turn = 0;

  constructor(
    table: NameTable,
    forwarder = new DnsForwarder(),
    listeners = new Listeners(),
    options: DnsGatewaysOptions = {},
  ) {
    this.#gateways = new DnsGateways((gate, port) => this.#listen(gate, port), options);
    this.#listeners = listeners;
    this.#forwarder = forwarder;
    this.#table = table;
  }

  /** Serves DNS on the bridge. Resolves with the error message, or with '' on success. */
  serve(gate: Gate, device = ''): Promise<string> {
    return this.#gateways.serve(gate, device);
  }

  /** Call when tasks have changed. Retries the waiting queries, and stops serving bridges without tasks. */
  changed(): void {
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const go of waiting) go();
    this.#gateways.keep(this.#table.networks());
  }

  close(): void {
    this.#gateways.keep(new Set());
    for (const go of this.#waiting) go();
    this.#clients.closeAll();
  }

  async #listen(gate: Gate, port: number): Promise<Served> {
    const datagrams = await this.#listenUdp(gate, port);
    try {
      const streams = await this.#listenTcp(gate, port);
      return { close: () => [datagrams, streams].forEach((one) => one.close()) };
    } catch (error) {
      datagrams.close();
      throw error;
    }
  }

  async #listenUdp(gate: Gate, ownPort: number): Promise<Served> {
    const address = gate.gateway;
    // Workers of one engine share its bridges, and have the same records.
    const socket = createSocket({ type: address.includes(':') ? 'udp6' : 'udp4', reusePort: true });
    await this.#listeners.bind(socket, { host: address, port: ownPort });
    let isOpen = true;
    socket.on('message', (query, { address: from, port }) => {
      void this.#answer(query, { gate, from, transport: 'udp' }, (reply) => {
        // A lost reply is retried by the client. Port 0 cannot be sent to.
        if (isOpen && port !== 0) socket.send(reply, port, from);
      });
    });
    return {
      close: () => {
        isOpen = false;
        socket.close();
      },
    };
  }

  /** For answers that are too long for a datagram. */
  async #listenTcp(gate: Gate, port: number): Promise<Served> {
    const server = createServer((client) => this.#converse(client, gate));
    await this.#listeners.listen('tcp', server, {
      host: gate.gateway,
      port,
      reusePort: true,
    });
    return server;
  }

  #converse(client: Socket, gate: Gate): void {
    const origin: Origin = { gate, from: client.remoteAddress ?? '', transport: 'tcp' };
    if (!isOnNetwork(origin)) return void client.destroy();
    this.#clients.add(client, CONNECTION_BYTES.plain);
    const unframer = new Unframer();
    client.on('error', () => client.destroy());
    client.on('drain', () => client.resume());
    client.setTimeout(2 * HOLD_MS, () => client.destroy());
    client.on('data', (data: Buffer) => {
      for (const query of unframer.take(data)) {
        // A copy, so that a query that waits does not keep the whole chunk.
        void this.#answer(Buffer.from(query), origin, (reply) => {
          if (!client.destroyed && !client.write(framed(reply))) client.pause();
          this.#clients.settle(client);
        });
      }
    });
  }

  /** Anything but a query is dropped. */
  async #answer(data: Buffer, origin: Origin, send: (reply: Buffer) => void): Promise<void> {
    const query = decodeQuery(data, origin.transport);
    if (query === undefined) return;
    if (!isOnNetwork(origin)) return send(encodeReply(query, Rcode.REFUSED));
    const client = { networkId: origin.gate.networkId, from: origin.from };
    const reply = await this.#resolve(query, client, data.length > MAX_HELD_BYTES ? 0 : HOLD_MS);
    if (reply !== undefined) return send(reply);
    // After REFUSED the engine tries the container's own DNS servers, if it has any.
    if (!this.#table.usesHostDns(client)) return send(encodeReply(query, Rcode.REFUSED));
    const forwarded = await this.#forwarder.forward(data, origin.from, origin.transport);
    send(forwarded ?? encodeReply(query, Rcode.SERVFAIL));
  }

  /** Answers from the name table. Resolves with undefined if the query is for outside servers. */
  async #resolve(query: Query, client: DnsClient, holdMs: number): Promise<Buffer | undefined> {
    const { type, name: asked } = query.question;
    const isSearched = asked.toLowerCase().endsWith(SEARCH_SUFFIX);
    const name = isSearched ? asked.slice(0, -SEARCH_SUFFIX.length) : asked;
    if (type === 'PTR' && !isSearched) {
      const data = this.#table.nameOf(client, reverseAddress(name) ?? '');
      return data === undefined ? undefined : encodeReply(query, Rcode.NOERROR, [{ type, data }]);
    }
    // As in Docker, the TXT or SOA records of an alias such as example.com come from outside.
    if (!isSearched && type !== 'A' && type !== 'AAAA' && type !== 'MX') return undefined;
    const found = await this.#addresses(client, name, type === 'A' ? holdMs : 0);
    if (found === undefined) return isSearched ? encodeReply(query, Rcode.NXDOMAIN) : undefined;
    // The engine then tries its next server, which is usually this one again.
    if (found.length === 0 && type === 'A') return encodeReply(query, Rcode.REFUSED);
    const own = this.#table.preferredAddresses(client, name);
    const records = type === 'A' || type === 'AAAA' ? this.#records(type, found, own) : [];
    return encodeReply(query, Rcode.NOERROR, records);
  }

  /** Looks a name up, and waits up to `waitMs` if it has no healthy task. */
  async #addresses(
    client: DnsClient,
    name: string,
    waitMs: number,
  ): Promise<readonly string[] | undefined> {
    const untilMs = performance.now() + waitMs;
    for (;;) {
      const nowMs = performance.now();
      const found = this.#table.find(client, name, nowMs);
      const mayWait = nowMs < untilMs && !this.#gateways.isEmpty;
      if (found?.length !== 0 || !mayWait) return found;
      const free = this.#held.take(client.from);
      if (free === undefined) return found;
      await this.#change(untilMs);
      free();
    }
  }

  /** The order rotates, because most clients use the first address. The `preferred` ones stay in front. */
  #records(
    type: 'A' | 'AAAA',
    found: readonly string[],
    preferred: readonly string[],
  ): DnsRecord[] {
    const records = found
      .filter((address) => address.includes(':') === (type === 'AAAA'))
      .map((data) => ({ type, data }));
    if (records.length > 1) this.#turn += 1;
    const first = this.#turn % Math.max(1, records.length);
    return [...records.slice(first), ...records.slice(0, first)].toSorted(
      (a, b) => Number(preferred.includes(b.data)) - Number(preferred.includes(a.data)),
    );
  }

  /** Resolves when the tasks change, or at the deadline. */
  #change(untilMs: number): Promise<void> {
    return new Promise((resolve) => {
      const go = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(go);
        resolve();
      };
      const timer = setTimeout(go, Math.max(0, untilMs - performance.now()));
      this.#waiting.add(go);
    });
  }
}

/** The gates whose address is on an interface of this host that is up, each with that interface. */
export function runningGates(gates: readonly Gate[]): readonly (Gate & { device: string })[] {
  const devices = new Map(
    Object.entries(networkInterfaces()).flatMap(([device, all = []]) =>
      all.map(({ cidr }) => [cidr, device] as const),
    ),
  );
  return gates.flatMap((gate) => {
    const device = devices.get(gate.subnet.replace(/^[^/]*/, gate.gateway));
    return device === undefined ? [] : { ...gate, device };
  });
}

function isOnNetwork({ gate, from }: Origin): boolean {
  const subnet = parseSubnet(gate.subnet);
  const address = parseAddress(from);
  return subnet !== undefined && address !== undefined && contains(subnet, address);
}
